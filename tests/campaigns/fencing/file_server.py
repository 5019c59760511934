"""Stores the body of `PUT /?token=N` in a file, and prints each request's outcome as a line of JSON.

It serves one request at a time, so checking a token and writing the file are one step.
"""

import argparse
import json
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class FileServer(HTTPServer):
    def __init__(self, port: int, file: Path, checks: bool) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.file, self.checks, self.highest = file, checks, 0

    def write(self, text: str, token: int) -> bool:
        if self.checks and token < self.highest:
            return False
        self.highest = max(self.highest, token)
        self.file.write_text(text)
        return True


class Handler(BaseHTTPRequestHandler):
    server: FileServer

    def do_PUT(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        is_accepted = self.server.write(text, int(self.path.removeprefix("/?token=")))
        print(json.dumps([text, is_accepted]), flush=True)
        self.send_response_only(HTTPStatus.NO_CONTENT if is_accepted else HTTPStatus.CONFLICT)
        self.end_headers()


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("port", type=int)
    parser.add_argument("file", type=Path)
    parser.add_argument("--check", action=argparse.BooleanOptionalAction, default=True)
    options = parser.parse_args()
    with FileServer(options.port, options.file, options.check) as server:
        print("listening", flush=True)
        server.serve_forever()
