"""An HTTP proxy in front of one node, with which a test loses or delays chosen writes."""

import contextlib
import http.client
import http.server
import threading

from .ports import LOOPBACK


class Interceptor(http.server.ThreadingHTTPServer):
    """Calls `on_write(body, send)` for each write. `send()` forwards the request, now or later, and returns the
    response. The hook returns that response, or None to close the connection. `hidden` paths return 404."""

    request_queue_size = 128

    def __init__(self, node):
        super().__init__((LOOPBACK, 0), _Handler)
        self.node, self.url = node, f"http://{LOOPBACK}:{self.server_port}"
        self.on_write, self.hidden = lambda body, send: send(), ()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def forward(self):
        self.close_connection = True
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.startswith(self.server.hidden):
            self.send_error(404)
            return

        def send():
            connection = http.client.HTTPConnection(*self.server.node, timeout=60)
            # With a cluster map, clients would bypass the proxy.
            path = "/no-map" if self.path == "/map" else self.path
            connection.request(self.command, path, body or None, dict(self.headers))
            response = connection.getresponse()
            if connection.sock:
                connection.sock.close()  # The response has its own reference.
            return response

        # Clients disconnect from watches at any time.
        with contextlib.suppress(OSError, http.client.HTTPException):
            if response := send() if self.command == "GET" else self.server.on_write(body, send):
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() != "connection":
                        self.send_header(name, value)
                self.send_header("Connection", "close")
                self.end_headers()
                while chunk := response.read1():
                    self.wfile.write(b"%x\r\n%b\r\n" % (len(chunk), chunk) if response.chunked else chunk)
                if response.chunked:
                    self.wfile.write(b"0\r\n\r\n")

    def log_message(self, *_):
        pass

    do_GET = do_POST = do_PUT = do_DELETE = forward  # noqa: N815
