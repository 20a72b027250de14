FROM debian:12-slim
RUN apt-get update && \
    apt-get install -y --no-install-recommends curl etcd-server haproxy patroni postgresql-15 python3-etcd && \
    rm -r /var/lib/apt/lists/* && \
    pg_dropcluster 15 main && \
    install -d -o postgres -g postgres -m 700 /data
ENV PATH=/usr/lib/postgresql/15/bin:$PATH
USER postgres
