"""The migration of old data at startup. `migrations` adds every recording, and the released binary."""

import http.server
import threading

from recordings import RecordedCase


class OldProcess(http.server.BaseHTTPRequestHandler):
    """Responds like every release up to 0.6.0."""

    def do_GET(self):
        self.send_response(200 if self.path == "/livez" else 404)
        self.send_header("Content-Length", "18")
        self.end_headers()
        self.wfile.write(b'{"status":"alive"}')

    def log_message(self, *_):
        pass


class Migration(RecordedCase):
    def test_the_oldest_data_survives_a_crash_at_every_step(self):
        self.unpack("level-5/killed")
        self.migrate_under_crashes()

    def test_no_process_migrates_while_an_old_one_runs(self):
        self.unpack("level-9-06ab406/killed")
        with http.server.HTTPServer(self.cluster.http["worker2"], OldProcess) as old:
            threading.Thread(target=old.serve_forever, daemon=True).start()
            try:
                for name in ("controller", "worker1", "worker3"):
                    self.check_refusal(name, other="worker2")
            finally:
                old.shutdown()
        self.check_migration()
