"""What the chart makes of values, without a cluster."""

import json
import re
import tomllib
import unittest
from pathlib import Path

from processes import CommandError, run

CHART = Path(__file__).parents[1] / "flashsale"
ROUTE = "httpRoute.enabled=true,httpRoute.parentRefs[0].name=public,httpRoute.hostnames={shop.example.net}"
PROXIED_ROUTE = ROUTE + ",config.limits.trusted_proxies={127.0.0.1}"
POLICY = "httpRoute.envoyTrafficPolicy.enabled=true"


class ValuesTest(unittest.TestCase):
    def test_config_reaches_cluster_toml_unchanged(self) -> None:
        config = {
            "shop": {"enabled": False, "groups": [], "seller": 'Zoë "Z" <a&b> \\ 100%s\n{{ .Release.Name }} 🎟'},
            "events": {"retention_bytes": 107374182400},
            "limits": {"drain_notice": "0s", "verifier": {"min_score": 0.7}},
            "payment": {"account": [{"name": "a", "retired": True}, {"name": "007"}]},
            "sink": [{"name": "a", "topics": {"inventory-reserved": "x", "a.b": "y"}}, {"name": "b"}],
            "storage": {"prefault_bytes": 0},
        }
        values = json.dumps({"config": config}, ensure_ascii=False)
        manifest = run("helm", "template", CHART, "--show-only=templates/config.yaml", "--values=-", stdin=values)
        rendered = tomllib.loads(manifest.partition("cluster.toml: |")[2])
        del rendered["storage"]["data"]
        for name, section in config.items():
            # As text, 3 and 3.0 differ.
            self.assertEqual(json.dumps(rendered[name], sort_keys=True), json.dumps(section, sort_keys=True))

    def test_schema_has_every_section_of_cluster_toml(self) -> None:
        reference = (CHART.parents[2] / "cluster.toml").read_text()
        schema = json.loads((CHART / "values.schema.json").read_text())
        sections = re.findall(r"^(?:# )?\[+(\w+)\]+$", reference, re.MULTILINE)
        self.assertEqual(set(schema["properties"]["config"]["properties"]), set(sections))

    def test_own_tmp_replaces_the_default(self) -> None:
        values = "volumes[0].name=tmp,volumeMounts[0].name=tmp,volumeMounts[0].mountPath=/tmp/"
        self.assertEqual(run("helm", "template", CHART, "--set", values).count("mountPath: /tmp"), 1)

    def test_app_protocol_is_only_on_the_clients_ports(self) -> None:
        services = ["helm", "template", str(CHART), "--show-only=templates/services.yaml"]
        self.assertNotIn("appProtocol", run(*services))

        manifest = run(*services, "--set=service.appProtocol=HTTPS")
        ports = re.findall(r"targetPort: (\w+)\n +appProtocol: (.*)", manifest)
        self.assertEqual(ports, [("https", '"HTTPS"')] * 3)

    def test_drain_notice_beyond_the_grace_period_is_a_warning(self) -> None:
        needed = {"null": [], "80s": [], "900ms": [], "81s": ["91"], "1h": ["3610"], "1.5m 20 seconds": ["120"]}
        for notice, seconds in needed.items():
            values = f"--set=config.limits.drain_notice={notice}"
            notes = run("helm", "install", "flashsale", CHART, "--dry-run=client", values)
            self.assertEqual(re.findall(r"terminationGracePeriodSeconds above (\d+)", notes), seconds, notice)

    def test_route_can_do_without_optional_features_of_the_controller(self) -> None:
        values = PROXIED_ROUTE + ",httpRoute.requestTimeout=,config.tls.http=false"
        manifest = run("helm", "template", CHART, "--show-only=templates/http-route.yaml", "--set", values)
        self.assertIn("port: 80\n", manifest)
        self.assertNotRegex(manifest, "BackendTLSPolicy|timeouts")

    def test_traffic_policy_covers_what_the_nodes_accept(self) -> None:
        reference = (CHART.parents[2] / "cluster.toml").read_text()
        per_node = sum(map(int, re.findall(r"^# (?:streams|in_flight) = (\d+)$", reference, re.MULTILINE)))
        expected = {
            "storage.count=3": (3 * per_node, "65s"),
            "service.target=gateways,gateways.count=2,config.limits.idle_timeout=1m": (2 * per_node, "30s"),
            "config.limits.streams=0,config.limits.in_flight=1000000": (3_000_000, "65s"),
            "httpRoute.envoyTrafficPolicy.spec.timeout.http.connectionIdleTimeout=5s": (3 * per_node, "5s"),
        }
        for values, (requests, idle_timeout) in expected.items():
            template = "--show-only=templates/envoy-traffic-policy.yaml"
            manifest = run("helm", "template", CHART, template, "--set", f"{PROXIED_ROUTE},{POLICY},{values}")
            self.assertEqual(re.findall(r"max\w+: (.*)", manifest), [str(requests)] * 3, values)
            self.assertIn(f"connectionIdleTimeout: {idle_timeout}\n", manifest)

    def test_route_without_traffic_policy_gets_a_hint(self) -> None:
        for values, has_policy in [(PROXIED_ROUTE, False), (f"{PROXIED_ROUTE},{POLICY}", True)]:
            output = run("helm", "install", "flashsale", CHART, "--dry-run=client", "--set", values)
            self.assertEqual("kind: BackendTrafficPolicy" in output, has_policy)
            self.assertEqual("set httpRoute.envoyTrafficPolicy.enabled" in output, not has_policy)

    def test_mistakes_are_explained(self) -> None:
        messages = {
            "replicaCount=5": "'replicaCount' not allowed",
            "config.limit.per_ip=off": "'limit' not allowed",
            "httpRoute.requestTimeout=1min": "does not match pattern",
            "config.cluster.replicas=2": "1, 3, 5, 7",
            "config.limits.per_ip=false": 'write "off" in quotes',
            "config.node[0].id=1": "set count, ids and zones",
            "config.storage.data=/data": "configure storage.volume",
            "config.storage.require_mark=true": "starts only with its own volume",
            "config.tls.directory=tls": "set secrets.tls",
            "image.repository=registry:5000/flashsale:1": "set image.tag",
            "storage.count=2": "3 replicas need as many storage nodes",
            "storage.count=4,storage.ids.2=4": "flashsale-2 and flashsale-4 both have node id 4",
            "storage.resources.requests.memory=2GB": "write it like 2Gi",
            "gateways.count=126": "at most 128",
            "service.target=gateways": "raise gateways.count",
            "httpRoute.enabled=true": "set httpRoute.parentRefs",
            "httpRoute.enabled=true,httpRoute.parentRefs[0].name=public": "set httpRoute.hostnames",
            ROUTE: "set config.limits.trusted_proxies",
            f"{ROUTE},config.tls.http_certificate=a.crt": "set httpRoute.tlsValidation",
            POLICY: "set httpRoute.enabled",
            "ingress.enabled=true": "set ingress.host",
            "ingress.enabled=true,ingress.host=shop.example.net": "set config.limits.trusted_proxies",
            "serviceMonitor.enabled=true,config.tls.http_certificate=a.crt": "set serviceMonitor.tlsConfig",
        }
        for values, message in messages.items():
            with self.subTest(values), self.assertRaisesRegex(CommandError, message):
                run("helm", "template", "flashsale", CHART, "--set", values)
