"""Serves the current folder to the machines of `boot`, as their download site and their metadata service."""

from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer


class Handler(SimpleHTTPRequestHandler):
    def do_PUT(self) -> None:
        """Grants the session token of EC2's metadata service."""
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"token")


ThreadingHTTPServer(("192.0.2.1", 8000), Handler).serve_forever()
