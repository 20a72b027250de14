FROM debian:12-slim
RUN apt-get update && \
    apt-get install -y --no-install-recommends dnsmasq-base && \
    rm -r /var/lib/apt/lists/*
CMD ["dnsmasq", "--keep-in-foreground", "--log-facility=-"]
