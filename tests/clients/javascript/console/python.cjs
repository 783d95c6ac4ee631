// Runs boto3 snippets in one Python process, because importing boto3 takes longer than most snippets.

const { execFileSync, spawn } = require("node:child_process");
const { closeSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");

const WORKER = `
import boto3, contextlib, io, json, sys, traceback
names = {"boto3": boto3, "json": json} | {name: boto3.client(name) for name in ["cloudwatch", "iam", "kms", "sts"]}
for line in sys.stdin:
    try:
        with contextlib.redirect_stdout(io.StringIO()) as output:
            exec(json.loads(line), dict(names))
        result = {"output": output.getvalue()}
    except Exception:
        result = {"error": traceback.format_exc()}
    print(json.dumps(result), flush=True)`;

/** Returns the read and write ends of a pipe. Unlike the pipes of `spawn`, they can be used synchronously. */
function blockingPipe() {
  const directory = mkdtempSync(join(tmpdir(), "console-pipe-"));
  const path = join(directory, "pipe");
  execFileSync("mkfifo", [path]);
  // Opening one end blocks unless the other is open.
  const [both, ...ends] = ["r+", "r", "w"].map((mode) => openSync(path, mode));
  closeSync(both);
  rmSync(directory, { recursive: true });
  return ends;
}

/** Starts the worker, which exits when this process does. */
function start() {
  const [[stdin, requests], [responses, stdout]] = [blockingPipe(), blockingPipe()];
  spawn(process.env.PYTHON, ["-c", WORKER], { stdio: [stdin, stdout, "inherit"] }).unref();
  for (const end of [stdin, stdout]) closeSync(end);
  return { requests, responses };
}

let worker;

/** Runs Python with the clients `cloudwatch`, `iam`, `kms` and `sts`, and returns what it prints. */
function python(code) {
  worker ??= start();
  writeFileSync(worker.requests, `${JSON.stringify(code)}\n`);
  const buffer = Buffer.alloc(65_536);
  let line = "";
  while (!line.endsWith("\n")) {
    const length = readSync(worker.responses, buffer);
    if (length === 0) throw new Error("the Python worker has exited");
    line += buffer.toString("ascii", 0, length);
  }
  const { output, error } = JSON.parse(line);
  if (error) throw new Error(error);
  return output.trim();
}

module.exports = { python };
