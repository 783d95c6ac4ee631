"""A webhook and a mail server on this machine: `receivers.py FOLDER`.

It writes `ca.pem` and then `ports.json` into the folder, and a line of JSON into `received` for each connection,
request and e-mail. The webhook answers 500 to the first request for `/flaky`.
"""

import datetime
import email
import email.policy
import http.server
import json
import pathlib
import socketserver
import ssl
import sys
import threading

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

folder = pathlib.Path(sys.argv[1])
lock = threading.Lock()
has_failed = False


def note(**facts):
    with lock, open(folder / 'received', 'a') as received:
        print(json.dumps(facts), file=received)


def certificate(name, key, issuer_key, extension):
    named = lambda text: x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)])
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    builder = x509.CertificateBuilder(named('receivers'), named(name), key.public_key(), 1, now - day, now + day)
    return builder.add_extension(extension, False).sign(issuer_key, hashes.SHA256()).public_bytes(PEM)


PEM = serialization.Encoding.PEM
authority, own = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
(folder / 'ca.pem').write_bytes(certificate('receivers', authority, authority, x509.BasicConstraints(True, None)))
(folder / 'own.pem').write_bytes(
    certificate('localhost', own, authority, x509.SubjectAlternativeName([x509.DNSName('localhost')]))
    + own.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(folder / 'own.pem')


class Webhook(http.server.BaseHTTPRequestHandler):
    def setup(self):
        note(kind='connection')
        self.request = tls.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_POST(self):
        global has_failed
        body = self.rfile.read(int(self.headers['content-length'])).decode()
        fails = self.path == '/flaky' and not has_failed
        has_failed |= fails
        note(kind='refused' if fails else 'post', path=self.path, headers=dict(self.headers), body=body)
        self.send_response(500 if fails else 204)
        self.end_headers()


class Mail(socketserver.BaseRequestHandler):
    def handle(self):
        lines = self.request.makefile('rb')
        say = lambda text: self.request.sendall(text.encode() + b'\r\n')
        say('220 localhost')
        while (verb := lines.readline()[:4].upper()) not in (b'', b'QUIT'):
            if verb == b'EHLO':
                say('250-localhost\r\n250 STARTTLS')
            elif verb == b'STAR':
                say('220 go on')
                self.request = tls.wrap_socket(self.request, server_side=True)
                lines = self.request.makefile('rb')
            elif verb == b'DATA':
                say('354 go on')
                mail = email.message_from_bytes(b''.join(iter(lines.readline, b'.\r\n')), policy=email.policy.default)
                is_encrypted = isinstance(self.request, ssl.SSLSocket)
                note(kind='mail', to=mail['To'], subject=mail['Subject'], body=mail.get_content(), tls=is_encrypted)
                say('250 taken')
            else:
                say('250 fine')
        say('221 bye')


webhook, mail = (socketserver.ThreadingTCPServer(('127.0.0.1', 0), handler) for handler in (Webhook, Mail))
(folder / 'ports.new').write_text(json.dumps({'https': webhook.server_address[1], 'smtp': mail.server_address[1]}))
(folder / 'ports.new').rename(folder / 'ports.json')
threading.Thread(target=mail.serve_forever, daemon=True).start()
webhook.serve_forever()
