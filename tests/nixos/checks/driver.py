"""Runs a test script with the names that NixOS's test driver gives it: driver.py SCRIPT HOST...

run.ts does the work on the hosts. Requests and answers are lines of JSON on standard output and input.
"""
import json
import sys
import time
from contextlib import contextmanager, redirect_stdout

WAIT_SECONDS = 900


def retry(condition):
    end = time.monotonic() + WAIT_SECONDS
    while not condition(False):
        assert time.monotonic() < end, f"not within {WAIT_SECONDS} s"
        time.sleep(1)


@contextmanager
def subtest(title):
    print(f"# {title}")
    yield


class Machine:
    def __init__(self, name):
        self.name = name

    def _request(self, verb, command=""):
        print(json.dumps({"host": self.name, "verb": verb, "command": command}), file=sys.__stdout__, flush=True)
        return json.loads(input())

    def execute(self, command):
        answer = self._request("execute", command)
        return answer["code"], answer["stdout"]

    def succeed(self, *commands):
        printed = ""
        for command in commands:
            code, text = self.execute(command)
            assert code == 0, f"{self.name}: {command}: exit {code}: {text}"
            printed += text
        return printed

    def fail(self, command):
        code, printed = self.execute(command)
        assert code != 0, f"{self.name}: {command}: exit 0"
        return printed

    def wait_until_succeeds(self, command):
        results = []

        def succeeds(_):
            results.append(self.execute(command))
            return results[-1][0] == 0

        retry(succeeds)
        return results[-1][1]

    def wait_for_unit(self, unit):
        self.wait_until_succeeds(f"systemctl is-active {unit}")

    def start(self):
        self._request("start")

    def crash(self):
        self._request("crash")

    def block(self):
        self._request("block")

    def unblock(self):
        self._request("unblock")

    def wait_for_shutdown(self):
        self._request("wait_for_shutdown")


machines = {name: Machine(name) for name in sys.argv[2:]}


def start_all():
    for machine in machines.values():
        machine.start()


with redirect_stdout(sys.stderr):
    exec(sys.argv[1], {"retry": retry, "subtest": subtest, "start_all": start_all, **machines})
