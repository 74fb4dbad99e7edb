"""Runs the modules with the real Terraform, providers and CLIs against emulators. Start it with `terraform/test/run clouds`."""

import base64
import gzip
import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import boto3
import yaml
from emulators import Aws, Google

MODULES = Path(__file__).resolve().parent.parent / "modules"
INTENT = "0123456789abcdef"
# `muster burst test` accepts an address in the default network without calling it.
HUB_URLS = {"aws-spot": "https://172.31.0.9:7451", "gcp-spot": "https://10.128.0.9:7451"}
HAS_BETA = Path(os.environ["MUSTER_TERRAFORM_PROVIDERS"], "registry.terraform.io/hashicorp/google-beta").exists()
HOME = Path(tempfile.mkdtemp())
aws, google = Aws(), Google()
os.environ.update(
    HOME=str(HOME),
    # Google's provider asks who the user is, at a URL that cannot be changed. The emulator refuses that as a proxy.
    HTTPS_PROXY=google.url,
    NO_PROXY="127.0.0.1",
    AWS_ENDPOINT_URL=aws.url,
    AWS_ACCESS_KEY_ID="test",
    AWS_SECRET_ACCESS_KEY="test",
    AWS_DEFAULT_REGION="us-east-1",
    GOOGLE_OAUTH_ACCESS_TOKEN="test",
    GOOGLE_COMPUTE_CUSTOM_ENDPOINT=google.url + "/compute/v1/",
    GOOGLE_CONTAINER_CUSTOM_ENDPOINT=google.url + "/v1/",
    CLOUDSDK_AUTH_ACCESS_TOKEN="test",
    CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE=google.url + "/compute/v1/",
    CLOUDSDK_API_ENDPOINT_OVERRIDES_CONTAINER=google.url + "/",
    CLOUDSDK_COMPONENT_MANAGER_DISABLE_UPDATE_CHECK="true",
)


def example(module, **variables):
    pool = yaml.safe_load((MODULES / module / "pool.yaml").read_text())
    if module in HUB_URLS:
        pool["spec"]["variables"]["hub_url"] = HUB_URLS[module]
    pool["spec"]["variables"].update(variables)
    return pool


def muster(*words, pool=None):
    file = HOME / "pool.json"
    file.write_text(json.dumps(pool))
    return subprocess.run(["muster", *words, *(["-f", file] if pool else [])], capture_output=True, text=True, check=False)


def script(module, *words):
    """Runs member.sh as the hub 1 does for the intent INTENT of its pool `p`."""
    place = {"BURST_REGION": "us-east-1", "BURST_ZONE": "us-central1-a", "BURST_VAR_project": "my-project"}
    cluster = {"BURST_VAR_cluster_name": "training", "BURST_VAR_cluster_location": "us-central1"}
    env = os.environ | place | cluster | {"BURST_HUB": "1", "BURST_POOL": "p", "BURST_INTENT": INTENT}
    return subprocess.run(["sh", MODULES / module / "member.sh", *words], env=env, capture_output=True, text=True, check=False)


def wait_for(condition):
    for _ in range(900):
        if found := condition():
            return found
        time.sleep(1)
    raise TimeoutError(muster("burst", "list").stdout)


class Cloud(unittest.TestCase):
    def tearDown(self):
        aws.refuse = google.refuse = lambda _: None

    def assert_user_data(self, scripts):
        """EC2 takes 16 KB, and a pool's labels and URLs need room."""
        self.assertEqual(len(scripts), 3)
        for text in scripts:
            self.assertLess(len(text.encode()), 12_000)
            self.assertIn(b"install_muster()", gzip.decompress(base64.b64decode(max(text.splitlines(), key=len))))

    def first_pool(self, cloud, regions, *flags):
        """Returns the pool of `muster burst init` for the first region. The second has no such GPUs."""
        words = ["burst", "init", cloud, "--gpus", "A100:8", "--hub-url", HUB_URLS[f"{cloud}-spot"], *flags]
        printed, refused = (muster(*words, "--region", region) for region in regions)
        self.assertEqual(printed.returncode, 0, printed.stderr)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn(regions[1], refused.stderr)
        return next(one for one in yaml.safe_load_all(printed.stdout) if one["kind"] == "BurstPool")

    def failures(self, pool):
        """Returns the failed checks of `muster burst test --apply`."""
        ended = muster("burst", "test", pool["spec"]["module"], "--apply", "-o", "json", pool=pool)
        self.assertIn(ended.returncode, (0, 1), ended.stderr)
        return "\n".join(f"{one['name']}: {one['detail']}" for one in json.loads(ended.stdout)["checks"] if not one["passed"])


class Amazon(Cloud):
    @classmethod
    def setUpClass(cls):
        cls.ec2 = boto3.client("ec2")
        zone = [{"Name": "availability-zone", "Values": ["us-east-1a"]}]
        cls.subnet = cls.ec2.describe_subnets(Filters=zone)["Subnets"][0]["SubnetId"]
        cls.image = cls.ec2.describe_images()["Images"][0]["ImageId"]

    def spot(self, **variables):
        return example("aws-spot", subnet_id=self.subnet, image=self.image, **variables)

    def running(self):
        found = self.ec2.describe_instances(Filters=[{"Name": "instance-state-name", "Values": ["running"]}])
        return [one["InstanceId"] for reservation in found["Reservations"] for one in reservation["Instances"]]

    def assert_allowed(self, module):
        statements = json.loads((MODULES / module / "policy.json").read_text())["Statement"]
        self.assertEqual(aws.actions - {action for one in statements for action in one["Action"]}, set())

    def test_spot_keeps_the_contract_and_spares_other_hubs(self):
        tags = [{"Key": "muster-hub", "Value": "other"}, {"Key": "muster-pool", "Value": "trial"}, {"Key": "muster-intent", "Value": "1"}]
        tagged = [{"ResourceType": "instance", "Tags": tags}]
        other = self.ec2.run_instances(ImageId=self.image, MinCount=1, MaxCount=1, TagSpecifications=tagged)["Instances"][0]["InstanceId"]
        self.addCleanup(self.ec2.terminate_instances, InstanceIds=[other])
        aws.actions.clear()
        aws.user_data.clear()
        self.assertEqual(self.failures(self.spot()), "")
        self.assert_user_data(aws.user_data)
        self.assert_allowed("aws-spot")
        self.assertEqual(self.running(), [other])

    def test_listing_names_the_state_of_each_machine(self):
        made = {}
        for name in ("p-01234567-control", "p-01234567-0", "p-01234567-1"):
            tags = {"muster-hub": "1", "muster-pool": "p", "muster-intent": INTENT, "Name": name}
            tagged = [{"ResourceType": "instance", "Tags": [{"Key": key, "Value": value} for key, value in tags.items()]}]
            made[name] = self.ec2.run_instances(ImageId=self.image, MinCount=1, MaxCount=1, TagSpecifications=tagged)["Instances"][0]
        self.ec2.terminate_instances(InstanceIds=[made["p-01234567-0"]["InstanceId"]])
        self.ec2.stop_instances(InstanceIds=[made["p-01234567-control"]["InstanceId"]])
        states = ["agent terminated", "p-01234567-0 terminated", "p-01234567-1 running"]
        self.assertCountEqual(script("aws-spot", "list").stdout.splitlines(), [INTENT] + [f"{INTENT} {one}" for one in states])
        aws.actions.clear()
        aws.refuse = lambda call: "Latest" in call and "UnsupportedOperation"
        self.assertRegex(script("aws-spot", "console").stdout, "p-01234567-1: .*Linux version")
        self.assert_allowed("aws-spot")
        aws.refuse = lambda call: call["Action"] == "GetConsoleOutput" and "UnauthorizedOperation"
        self.assertRegex(script("aws-spot", "console").stdout, "p-01234567-1: .*UnauthorizedOperation")
        aws.refuse = lambda call: call["Action"] == "DescribeInstances" and "UnauthorizedOperation"
        self.assertNotEqual(script("aws-spot", "list").returncode, 0)
        aws.refuse = lambda _: None
        self.assertEqual(script("aws-spot", "destroy").returncode, 0)
        self.assertEqual(self.running(), [])
        self.assertNotIn(INTENT, script("aws-spot", "list").stdout.splitlines())

    def test_default_subnet_needs_a_route(self):
        pool = self.first_pool("aws", ["us-east-1", "us-west-1"])
        # moto has no Deep Learning AMI.
        pool["spec"]["variables"]["image"] = self.image
        # Unlike EC2's default VPC, moto's has no internet gateway.
        self.assertRegex(self.failures(pool), "^plan: .*has no route")
        vpc = self.ec2.describe_subnets(SubnetIds=[self.subnet])["Subnets"][0]["VpcId"]
        table = self.ec2.describe_route_tables(Filters=[{"Name": "vpc-id", "Values": [vpc]}])["RouteTables"][0]["RouteTableId"]
        gateway = self.ec2.create_internet_gateway()["InternetGateway"]["InternetGatewayId"]
        self.ec2.attach_internet_gateway(InternetGatewayId=gateway, VpcId=vpc)
        self.ec2.create_route(RouteTableId=table, DestinationCidrBlock="0.0.0.0/0", GatewayId=gateway)
        aws.actions.clear()
        self.assertEqual(self.failures(pool), "")
        self.assert_allowed("aws-spot")

    def test_node_group_keeps_the_contract(self):
        eks = boto3.client("eks")
        eks.create_cluster(name="training", roleArn="arn:aws:iam::123456789012:role/eks", resourcesVpcConfig={})
        aws.actions.clear()
        self.assertEqual(self.failures(example("aws-node-group", subnet_id=self.subnet)), "")
        self.assert_allowed("aws-node-group")
        self.assertEqual(eks.list_nodegroups(clusterName="training")["nodegroups"], [])

    def test_region_without_the_gpu(self):
        pool = self.spot()
        pool["spec"]["location"].update(region="us-west-1", zone="us-west-1a")
        subnets = boto3.client("ec2", "us-west-1").describe_subnets()["Subnets"]
        pool["spec"]["variables"]["subnet_id"] = next(one["SubnetId"] for one in subnets if one["AvailabilityZone"] == "us-west-1a")
        self.assertRegex(self.failures(pool), "^plan: .*us-west-1a does not offer p4d.24xlarge")

    def test_price_above_the_cap(self):
        pool = self.spot()
        pool["spec"]["priceCap"] = "0.000001"
        self.assertRegex(self.failures(pool), "^plan: .*USD per hour now, and spec.priceCap is")

    def test_hub_with_expired_credentials_and_then_an_exceeded_quota(self):
        aws.refuse = lambda _: "RequestExpired"
        hub = subprocess.Popen(["muster", "up", "--port-base", "0", "-o", "json", "--state", HOME / "up"], stdout=subprocess.PIPE)
        self.addCleanup(lambda: (hub.terminate(), hub.communicate()))
        hub.stdout.readline()
        os.environ["KUBECONFIG"] = str(HOME / "up/kubeconfig")
        muster("apply", "-f", Path(__file__).with_name("prices.yaml"))
        pool = self.spot()
        pool["spec"].update(min=1, max=1)
        self.assertEqual(muster("apply", pool=pool).stderr, "")

        def status():
            return json.loads(muster("burst", "list", "-o", "json").stdout)["items"][0]["status"]

        wait_for(lambda: "RequestExpired" in status()["conditions"][0]["message"])
        self.assertEqual(status()["active"], 0)

        aws.refuse = lambda call: call.get("InstanceMarketOptions.MarketType") and "MaxSpotInstanceCountExceeded"
        wait_for(self.running)
        pool["spec"]["min"] = 0
        muster("apply", pool=pool)
        member = wait_for(lambda: next((one for one in status()["members"] if one["phase"] == "Failed"), None))
        print(muster("burst", "list").stdout)
        self.assertIn("MaxSpotInstanceCountExceeded", member["failure"])
        self.assertGreater(float(member["cost"]), 0)
        self.assertEqual(self.running(), [])


class GoogleCloud(Cloud):
    def tearDown(self):
        super().tearDown()
        self.assertEqual(google.resources, {})

    def test_spot_keeps_the_contract(self):
        google.created.clear()
        pool = self.first_pool("gcp", ["us-central1", "europe-north1"], "--project", "my-project", "--nodes", "2")
        self.assertEqual(self.failures(pool), "")
        self.assert_user_data([one["metadata"]["items"][0]["value"] for one in google.created if "metadata" in one])

    def test_default_network_needs_a_route(self):
        self.addCleanup(setattr, google, "routes", google.routes)
        google.routes = ["10.128.0.0/20"]
        google.created.clear()
        self.assertRegex(self.failures(example("gcp-spot")), "^create: .*has no route")
        self.assertEqual([one for one in google.created if "machineType" in one], [])
        google.refuse = lambda request: request.path.endswith("/routes") and (403, "not in the role")
        self.assertEqual(script("gcp-spot", "route", "default").returncode, 0)

    def test_url_without_its_hash(self):
        self.assertRegex(self.failures(example("gcp-spot", muster_url="https://example.com/muster")), "^plan: .*Set both")

    def test_spot_with_a_named_subnetwork_and_image_looks_up_no_defaults(self):
        google.refuse = lambda request: (request.path.endswith("/subnetworks") or "/family/" in request.path) and (403, "not in the role")
        self.assertEqual(self.failures(example("gcp-spot", subnetwork="own", image="my-project/ubuntu-nvidia")), "")

    def assert_gets_notice(self, pool, field):
        """Checks the requests for the GPU machines: `field` of their scheduling, and their boot script."""
        google.created.clear()
        self.assertEqual(self.failures(pool), "")
        machines = [one for one in google.created if "a2-highgpu" in one.get("machineType", "")]
        self.assertEqual(len(machines), 2)
        for machine in machines:
            self.assertEqual(machine["scheduling"][field]["seconds"], "120")
            self.assertEqual(machine["scheduling"]["provisioningModel"], "SPOT")
            self.assertEqual(machine["scheduling"]["instanceTerminationAction"], "STOP")
            self.assertIn("NOTICE_SECONDS='120'", machine["metadata"]["items"][0]["value"])

    @unittest.skipUnless(HAS_BETA, "conda-forge has no google-beta: add it to the providers' folder with `terraform providers mirror`")
    def test_spot_requests_the_preemption_notice(self):
        self.assert_gets_notice(example("gcp-spot", preemption_notice=True), "preemptionNoticeDuration")

    @unittest.skipIf(HAS_BETA, "the real provider is tested")
    def test_preemption_notice_with_a_stand_in_for_the_beta_provider(self):
        pool = example("gcp-spot", preemption_notice=True)
        self.assertRegex(self.failures(pool), "^plan: .*hashicorp/google-beta")
        # The stable provider has another block of the same shape.
        module = shutil.copytree(MODULES / "gcp-spot", HOME / "stand-in")
        override = module / "overrides/preemption_notice.tf"
        override.write_text(override.read_text().replace("google-beta", "google").replace("preemption_notice_duration", "max_run_duration"))
        pool["spec"]["module"] = str(module)
        del pool["spec"]["powerOffAfter"]
        self.assert_gets_notice(pool, "maxRunDuration")

    def test_node_pool_keeps_the_contract(self):
        self.assertEqual(self.failures(example("gcp-node-pool")), "")

    def test_wrong_credentials(self):
        google.refuse = lambda _: (403, "The caller does not have permission")
        self.assertRegex(self.failures(example("gcp-spot")), "^list: .*does not have permission")

    def test_listing_names_the_state_of_each_machine(self):
        zone = "/compute/v1/projects/my-project/zones/us-central1-a"
        labels = {"muster-hub": "1", "muster-pool": "p", "muster-intent": INTENT}
        for part, status in [("control", "RUNNING"), ("0", "TERMINATED"), ("1", "SUSPENDED")]:
            name = f"muster-1-{INTENT}-{part}"
            path = f"{zone}/instances/{name}"
            google.resources[path] = {"name": name, "selfLink": google.url + path, "zone": google.url + zone, "labels": labels, "status": status}
        states = ["agent RUNNING", "p-01234567-0 terminated", "p-01234567-1 SUSPENDED"]
        self.assertCountEqual(script("gcp-spot", "list").stdout.splitlines(), [INTENT] + [f"{INTENT} {one}" for one in states])
        last = f"p-01234567-control: muster-machine: error: on muster-1-{INTENT}-control"
        self.assertEqual(script("gcp-spot", "console").stdout.splitlines()[-1], last)
        google.refuse = lambda request: request.path.endswith("/serialPort") and (403, "not in the role")
        self.assertRegex(script("gcp-spot", "console").stdout, "p-01234567-0: .*not in the role")
        self.assertEqual(script("gcp-spot", "destroy").returncode, 0)

    def test_refused_listing_fails_the_script(self):
        for module, kind, status, verb in [
            ("gcp-spot", "/instances", 503, "list"),
            ("gcp-spot", "/instances", 429, "destroy"),
            ("gcp-spot", "/instances", 403, "list"),
            ("gcp-spot", "/firewalls", 503, "destroy"),
            ("gcp-node-pool", "/nodePools", 403, "destroy"),
        ]:
            with self.subTest(module=module, kind=kind, status=status):
                google.refuse = lambda request, kind=kind, status=status: request.path.endswith(kind) and (status, "try later")
                ended = script(module, verb)
                self.assertIn("try later", ended.stderr)
                self.assertNotEqual(ended.returncode, 0)

    def test_zone_without_the_gpu(self):
        pool = example("gcp-spot")
        pool["spec"]["location"]["zone"] = "us-central1-b"
        self.assertRegex(self.failures(pool), "^plan: .*us-central1-b offers no a2-highgpu-8g")

    def test_exceeded_quota(self):
        google.refuse = lambda request: b"a2-highgpu" in request.get_data() and (403, "Quota 'PREEMPTIBLE_NVIDIA_A100_GPUS' exceeded")
        self.assertRegex(self.failures(example("gcp-spot")), "^create: .*Quota .* exceeded[^\n]*$")


if __name__ == "__main__":
    unittest.main()
