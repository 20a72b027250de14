"""Without arguments: answers each datagram with the hostname. With addresses: prints who answers at each."""
import select
import socket
import struct
import sys

PORT, GROUP4, GROUP6 = 5007, "239.1.2.3", "ff02::1:3"
LINK = socket.if_nametoindex("eth0")


def serve():
    four, six = (socket.socket(family, socket.SOCK_DGRAM) for family in (socket.AF_INET, socket.AF_INET6))
    four.bind(("", PORT))
    four.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP4) + bytes(4))
    six.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    six.bind(("", PORT))
    group = socket.inet_pton(socket.AF_INET6, GROUP6)
    six.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group + struct.pack("I", LINK))
    while True:
        for s in select.select([four, six], [], [])[0]:
            data, sender = s.recvfrom(9000)
            s.sendto(data[:1] + socket.gethostname().encode(), sender)


def ask(address, members):
    """The second question shows that all copies of the first have arrived. Both need fragments."""
    six = ":" in address
    s = socket.socket(socket.AF_INET6 if six else socket.AF_INET, socket.SOCK_DGRAM)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    s.settimeout(1)
    answers = {b"1": [], b"2": []}
    for question, names in answers.items():
        s.sendto(question + b"swordfish" * 400, (address, PORT, 0, LINK) if six else (address, PORT))
        while len(set(names)) < members:
            answer = s.recv(100)
            answers[answer[:1]].append(answer[1:].decode())
    print(",".join(sorted(answers[b"1"])))


if len(sys.argv) == 1:
    serve()
for target in sys.argv[2:]:
    ask(target, int(sys.argv[1]))
