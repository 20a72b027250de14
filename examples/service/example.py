# Creates, scales and removes a service, with the certificate in ./admin. See docs/guides/programs.md.
#
#   python3 example.py 192.0.2.1:4747,192.0.2.2:4747,192.0.2.3:4747 CLUSTER-ID
import sys, time, uuid
import grpc
from swarmnet.v1 import control_pb2 as pb, control_pb2_grpc as services

def connect(managers, cluster_id):
    """Returns a function that gives a client for a manager that can serve. It stays with one while that does."""
    ca, key, cert = (open(f"admin/{name}.pem", "rb").read() for name in ("ca", "key", "cert"))
    channels = [grpc.secure_channel(address, grpc.ssl_channel_credentials(ca, key, cert), [
        ("grpc.ssl_target_name_override", f"manager.{cluster_id}.swarmnet"),  # all managers have this name
        ("grpc.keepalive_time_ms", 10000),  # without pings, a dead manager's stream just stays silent
        ("grpc.keepalive_timeout_ms", 5000),
        ("grpc.http2.ping_timeout_ms", 5000),
        ("grpc.http2.max_pings_without_data", 0),
    ]) for address in managers.split(",")]

    def cluster():
        for _ in range(2 * len(channels)):  # an election may outlast the first round
            if serves(channels[0]):
                break
            channels.append(channels.pop(0))
        return services.ControlStub(channels[0])
    return cluster

def serves(channel):
    """Makes gRPC's health check for swarmnet.v1.Control. The encoded messages spare us its package."""
    try:
        return channel.unary_unary("/grpc.health.v1.Health/Check")(b"\n\x13swarmnet.v1.Control", timeout=2) == b"\x08\x01"
    except grpc.RpcError:
        return False

def follow(cluster, since):
    """Yields the events after a revision. If a manager fails, it continues with another one."""
    request = pb.EventsRequest(since=since)
    while True:
        try:
            for e in cluster().Events(request):
                yield e
                request.since, request.remaining = e.revision, e.remaining
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise
            time.sleep(1)

def main(cluster):
    request = [("swarmnet-request-id", str(uuid.uuid4()))]
    network = cluster().CreateNetwork(pb.CreateNetworkRequest(spec={"name": "books"}), metadata=request)
    web = cluster().CreateService(pb.CreateServiceRequest(spec={
        "name": "py", "replicas": 1, "task": {"command": ["swarmnet", "whoami"]}, "networks": [{"network": "books"}],
    }), metadata=request)
    web = cluster().WaitService(pb.WaitServiceRequest(ref=web.id), timeout=60)
    web.spec.replicas = 3
    cluster().UpdateService(pb.UpdateServiceRequest(ref=web.id, spec=web.spec, version=web.meta.updated))
    web = cluster().WaitService(pb.WaitServiceRequest(ref=web.id), timeout=60)
    print("running:", web.status.running)
    cluster().RemoveService(pb.ObjectRef(ref=web.id))
    cluster().RemoveNetwork(pb.ObjectRef(ref=network.id))
    for e in follow(cluster, network.meta.created):
        print(e.action, e.kind, e.name)
        if e.action == "remove" and e.id == network.id:
            break

if __name__ == "__main__":
    main(connect(*sys.argv[1:]))
