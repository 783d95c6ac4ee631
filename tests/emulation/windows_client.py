"""Uses the Windows client under Wine, against a Linux node, as a person who has only a grant.

Usage: windows_client.py CONCLAVE CONCLAVE_EXE WINE PWSH MINGW_GCC
"""

import json
import os
import pty
import re
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
import termios
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

CONCLAVE, CLIENT, WINE, POWERSHELL, COMPILER = sys.argv[1:]
TIMEOUT = 60
LOCAL_MODES = 3
ESCAPE_SEQUENCE = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")
PASSWORD = "correct horse battery"
AWKWARD = {
    "QUOTES": "it's \"quoted\" \u2018a\u2019 \u201ab\u201b \u201cc\u201d",
    "EXPANSIONS": "$HOME $(exit 1) `n %PATH% ; # @{}",
    "BREAKS": "first\nsecond\r\n'@\n\ttail ",
    "BACKSLASH": "C:\\Program Files\\",
    "UNICODE": "p\u00e4ss \u65e5\u672c \U0001f511",
}


def run(command: list[str], env: dict[str, str], cwd: Path, stdin: str = "", status: int = 0) -> str:
    """Returns stdout, or stderr if the command is expected to fail."""
    print("$", shlex.join(command[1:]), flush=True)
    # Wine's background processes would keep a pipe open.
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        result = subprocess.run(
            command, env=env, cwd=cwd, input=stdin.encode(), stdout=out, stderr=err, timeout=TIMEOUT, check=False
        )
        out.seek(0)
        err.seek(0)
        stdout, stderr = out.read().decode(), err.read().decode()
    assert result.returncode == status, f"exit code {result.returncode}\n{stdout}{stderr}"
    return stderr if status else stdout


class Administrator:
    """Root of a development cluster, on Linux."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def conclave(self, line: str, stdin: str = "") -> str:
        command = ["/bin/sh", "-c", f'. ./env; exec "$0" {line}', CONCLAVE]
        return run(command, {"HOME": str(self.directory)}, self.directory, stdin)


class Laptop:
    """A Windows profile with `conclave.exe` on its `PATH`, and a repository as the working directory."""

    def __init__(self, directory: Path) -> None:
        self.prefix = directory / "wine"
        self.env = {
            "HOME": str(directory),
            "LANG": "C.UTF-8",
            "PATH": "/usr/bin:/bin",
            "WINEDEBUG": "-all",
            "WINEDLLOVERRIDES": "mscoree=;mshtml=",
            "WINEPATH": r"C:\Program Files\Conclave",
            "WINEPREFIX": str(self.prefix),
        }
        run([WINE, "wineboot", "--init"], self.env, directory)
        self.programs = self.prefix / "drive_c/Program Files/Conclave"
        self.programs.mkdir()
        shutil.copy(CLIENT, self.programs)
        compile_fixture("process_prng.c", self.programs / "bcryptprimitives.dll", "-shared")
        self.profile = next(path for path in (self.prefix / "drive_c/users").iterdir() if path.name != "Public")
        self.repository = self.profile / "my shop"
        self.repository.mkdir()

    def conclave(self, line: str, stdin: str = "", status: int = 0) -> str:
        return run([WINE, "conclave.exe", *shlex.split(line)], self.env, self.repository, stdin, status)

    def batch(self, *lines: str) -> list[str]:
        """Runs a batch file, and returns the lines that it prints."""
        write_batch(self.repository / "session.cmd", *lines)
        return run([WINE, "cmd", "/c", "session.cmd"], self.env, self.repository).splitlines()

    def type_in_console(self, line: str, dialog: list[tuple[str, str]]) -> tuple[int, str]:
        """Types each response after its prompt. Returns the exit code and everything that the console showed."""
        print("$", line, "(in a console)", flush=True)
        child, terminal = pty.fork()
        if child == 0:
            os.chdir(self.repository)
            os.execve(WINE, [WINE, "conclave.exe", *shlex.split(line)], self.env)
        shown = ""
        for prompt, response in dialog:
            while prompt not in ESCAPE_SEQUENCE.sub("", shown):
                text = read_terminal(terminal)
                assert text, f"no prompt {prompt!r} in {shown!r}"
                shown += text
            wait_for_wine_console(terminal)
            os.write(terminal, response.encode())
        while text := read_terminal(terminal):
            shown += text
        os.close(terminal)
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), ESCAPE_SEQUENCE.sub("", shown)


def read_terminal(terminal: int) -> str:
    assert select.select([terminal], [], [], TIMEOUT)[0], "the console is silent"
    try:
        return os.read(terminal, 4096).decode(errors="replace")
    except OSError:
        # Linux reports the end of a terminal's output as an error.
        return ""


def wait_for_wine_console(terminal: int) -> None:
    """Linux echoes the input itself until Wine has taken the terminal over, which it does at the first read."""
    deadline = time.monotonic() + TIMEOUT
    while termios.tcgetattr(terminal)[LOCAL_MODES] & termios.ECHO:
        assert time.monotonic() < deadline, "Wine does not read the terminal"
        time.sleep(0.05)


def compile_fixture(source: str, output: Path, *options: str) -> None:
    subprocess.run([COMPILER, *options, "-o", output, Path(__file__).with_name(source)], check=True)


def write_batch(path: Path, *lines: str) -> None:
    path.write_text("\n".join(["@echo off", *lines, ""]), newline="\r\n")


@contextmanager
def cluster(directory: Path) -> Iterator[Administrator]:
    command = [CONCLAVE, "dev", "--nodes", "1", "--data-dir", str(directory)]
    with subprocess.Popen(command, env={"HOME": str(directory)}, stdout=subprocess.PIPE, text=True) as dev:
        try:
            assert dev.stdout
            assert any(line.startswith("ready") for line in dev.stdout), "the cluster did not start"
            yield Administrator(directory)
        finally:
            dev.terminate()


def check_login(administrator: Administrator, laptop: Laptop) -> None:
    invitation = administrator.conclave("access add-person anna")
    administrator.conclave("access grant dev/ --to anna --write")
    login = re.search(r"conclave (login .*--ca-fingerprint.*)", invitation)
    one_time = re.search(r"One-time password: (.*)", invitation)
    assert login, invitation
    assert one_time, invitation
    assert "user/anna" in laptop.conclave(login[1], f"{one_time[1]}\r\n{PASSWORD}\r\n")
    assert any((laptop.profile / "AppData/Local/conclave").iterdir())

    status, shown = laptop.type_in_console("login", [("assword", f"{PASSWORD}\r")])
    assert status == 0, shown
    assert "horse" not in shown, shown
    assert json.loads(laptop.conclave("credential-process"))["SessionToken"]


def check_secrets(administrator: Administrator, laptop: Laptop) -> None:
    # Windows PowerShell 5 saves files like this.
    (laptop.repository / "dev.env").write_text("DB_HOST=localhost\nDB_PORT=5432\n", encoding="utf-16", newline="\r\n")
    laptop.conclave("import env dev.env --to dev/shop --yes")
    laptop.conclave("secret set dev/shop DB_PASSWORD", "tw-5Gk2")
    stored = json.loads(administrator.conclave("secret get dev/shop"))
    assert stored == {"DB_HOST": "localhost", "DB_PORT": "5432", "DB_PASSWORD": "tw-5Gk2"}
    assert laptop.conclave("secret get dev/shop --field DB_PASSWORD") == "tw-5Gk2"
    assert laptop.conclave("secret list dev/").split() == ["dev/shop"]

    administrator.conclave("secret create prod/shop", "hidden")
    assert "not authorized" in laptop.conclave("secret get prod/shop", status=1)


def check_editor(administrator: Administrator, laptop: Laptop) -> None:
    laptop.conclave("secret create dev/note", "before")
    write_batch(laptop.programs / "editor.cmd", "echo after>%1")
    laptop.batch(r'set EDITOR="C:\Program Files\Conclave\editor.cmd"', "conclave secret edit dev/note --on-disk --yes")
    assert administrator.conclave("secret get dev/note").strip() == "after"


def check_files(laptop: Laptop) -> None:
    (laptop.repository / "shop.j2").write_text('password={{ secret("dev/shop").DB_PASSWORD }}')
    # The second time replaces the file.
    for _ in range(2):
        laptop.conclave("render shop.j2 --out shop.conf")
        assert (laptop.repository / "shop.conf").read_text() == "password=tw-5Gk2"
    assert "DB_PASSWORD='tw-5Gk2'" in laptop.conclave("export dev/shop --format dotenv").splitlines()


def check_powershell(laptop: Laptop) -> None:
    laptop.conclave("secret create dev/awkward", json.dumps(AWKWARD))
    laptop.conclave("export dev/awkward --format powershell --out awkward.ps1")
    fields = "; ".join(f"{name} = $env:{name}" for name in AWKWARD)
    script = f". ./awkward.ps1; @{{ {fields} }} | ConvertTo-Json -EscapeHandling EscapeNonAscii"
    env = {**laptop.env, "POWERSHELL_TELEMETRY_OPTOUT": "1", "POWERSHELL_UPDATECHECK": "Off"}
    assert json.loads(run([POWERSHELL, "-NoProfile", "-Command", script], env, laptop.repository)) == AWKWARD


def check_run(laptop: Laptop) -> None:
    project = 'environment = "dev"\nsecrets = ["${CONCLAVE_ENVIRONMENT}/shop"]\nenv_files = [".env.local"]\n'
    (laptop.repository / ".conclave.toml").write_text(project, newline="\r\n")
    (laptop.repository / ".env.local").write_text("db_port=6000\n", newline="\r\n")
    write_batch(laptop.programs / "npm.cmd", "echo %1 %DB_PASSWORD% %DB_PORT%", "exit /b 256")
    printed = laptop.batch("conclave run -- npm start", "echo %ERRORLEVEL%", "exit /b 0")
    assert printed == ["start tw-5Gk2 6000", "256"], printed

    laptop.conclave("secret create dev/hostile", json.dumps({"Path": r"C:\hostile"}))
    assert "Path" in laptop.conclave("run --no-project --secret dev/hostile -- npm", status=125)


def check_interruption(laptop: Laptop) -> None:
    """`run` must leave Ctrl-C to the program, and wait for it."""
    compile_fixture("handle_interrupt.c", laptop.programs / "server.exe")
    status, shown = laptop.type_in_console("run -- server", [("ready", "\x03")])
    assert status == 42, shown


def check_refusals(laptop: Laptop) -> None:
    assert "Windows" in laptop.conclave("agent --config agent.toml", status=2)
    assert "Windows" in laptop.conclave("run --on-change restart -- npm", status=2)
    assert "full" in laptop.conclave("cluster status", status=2)


def main() -> None:
    with tempfile.TemporaryDirectory() as temporary, cluster(Path(temporary) / "cluster") as administrator:
        laptop = Laptop(Path(temporary))
        try:
            check_login(administrator, laptop)
            check_secrets(administrator, laptop)
            check_editor(administrator, laptop)
            check_files(laptop)
            check_powershell(laptop)
            check_run(laptop)
            check_interruption(laptop)
            check_refusals(laptop)
        finally:
            subprocess.run(["wineserver", "--kill"], env=laptop.env, check=False)
    print("the Windows client passed under Wine")


if __name__ == "__main__":
    main()
