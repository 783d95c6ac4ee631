"""A vendor's key API on a loopback port, which it prints. The key `key-N` has the token `token-N`."""

import json
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer

active_keys = {1}
keys_by_request: dict[str, int] = {}


class Vendor(BaseHTTPRequestHandler):
    def respond(self) -> None:
        status, body = self.result()
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def result(self) -> tuple[HTTPStatus, object]:
        if self.headers['Authorization'] not in [f'Bearer token-{key}' for key in active_keys]:
            return HTTPStatus.UNAUTHORIZED, None
        if (self.command, self.path) == ('GET', '/account'):
            return HTTPStatus.OK, sorted(active_keys)
        if (self.command, self.path) == ('POST', '/keys'):
            key = keys_by_request.setdefault(self.headers['Idempotency-Key'], len(keys_by_request) + 2)
            active_keys.add(key)
            return HTTPStatus.OK, {'id': f'key-{key}', 'token': f'token-{key}'}
        for key in active_keys:
            if (self.command, self.path) == ('DELETE', f'/keys/key-{key}'):
                active_keys.remove(key)
                return HTTPStatus.OK, None
        return HTTPStatus.NOT_FOUND, None

    do_GET = do_POST = do_DELETE = respond


server = HTTPServer(('127.0.0.1', 0), Vendor)
print(server.server_port, flush=True)
server.serve_forever()
