"""A real Prometheus with the shipped rules, which tells when each active alert fires."""

import json
import subprocess
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from typing import Any

from cluster import HOST, Client
from harness import wait_for
from health.systems import ROOT, System

# /metrics takes a second on a member without a quorum, and a scrape must end within its interval.
SCRAPE_SECONDS = 2
PORT_OFFSET = 90


def firing_order(groups: list[Any], serving: Collection[str]) -> dict[str, str]:
    """The severities of the pending and firing alerts by name, in order of activeAt plus `for`.

    A past failure on an instance that is `serving` leaves the window of GryadkaUnknownOutcomes
    before that alert can fire.
    """
    times = sorted(
        (
            datetime.fromisoformat(alert["activeAt"]).timestamp() + rule["duration"],
            rule["name"].removeprefix("Gryadka"),
            alert["labels"]["severity"],
        )
        for group in groups
        for rule in group["rules"]
        for alert in rule["alerts"]
        if rule["name"] != "GryadkaUnknownOutcomes" or alert["labels"]["instance"] not in serving
    )
    return {name: severity for _, name, severity in times}


class Prometheus:
    def __init__(self, port: int) -> None:
        self.port = port

    def get(self, path: str) -> Any:
        with closing(Client(self.port)) as client:
            status, body = client.send("GET", f"/api/v1/{path}")
        assert status == 200, body
        return body["data"]

    def alerts(self, serving: Collection[str]) -> dict[str, str]:
        groups = self.get("rules")["groups"]
        errors = [it["lastError"] for group in groups for it in group["rules"] if it.get("lastError")]
        assert not errors, errors
        return firing_order(groups, serving)


@contextmanager
def watching(program: str, system: System, members: int) -> Iterator[Prometheus]:
    """Yields once it has scraped the running members."""
    job: dict[str, object] = {
        "job_name": "gryadka",
        "static_configs": [
            {"targets": [system.address(node)], "labels": {"instance": system.name(node)}}
            for node in range(members)
        ],
    }
    if system.has_tls:
        job |= {"scheme": "https", "tls_config": {"ca_file": "certs/ca.pem"}}
    settings = {
        "global": {"scrape_interval": f"{SCRAPE_SECONDS}s", "evaluation_interval": "1s"},
        "rule_files": [str(ROOT / "configs/prometheus-alerts.yml")],
        "scrape_configs": [job],
    }
    # JSON is YAML too.
    (system.directory / "prometheus.yml").write_text(json.dumps(settings))
    prometheus, log = Prometheus(system.base_port + PORT_OFFSET), system.directory / "prometheus.log"
    flags = f"""--config.file=prometheus.yml --storage.tsdb.path=tsdb
        --web.listen-address={HOST}:{prometheus.port} --scrape.discovery-reload-interval=200ms"""
    with log.open("w") as file:
        process = subprocess.Popen([program, *flags.split()], cwd=system.directory, stderr=file)

    def has_scraped() -> bool:
        assert process.poll() is None, log.read_text()
        if "Server is ready" not in log.read_text():
            return False
        return len(prometheus.get("query?query=gryadka_fault_tolerance")["result"]) >= system.size

    try:
        wait_for("Prometheus to scrape", has_scraped, 0.3, system.start_seconds)
        yield prometheus
    finally:
        process.kill()
        process.wait()
