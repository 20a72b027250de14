# A web service and its database behind Traefik, which terminates TLS. Put cert.pem and key.pem next to this file.
# For a trial, a self-signed certificate will do:
#
#   openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.example -keyout key.pem -out cert.pem
#   DB_PASSWORD=choose-one swarmnet stack deploy -c stack.yml shop
#   curl --cacert cert.pem --resolve shop.example:443:NODE-IP https://shop.example/
services:
  proxy:
    image: traefik:v3.7
    command: --entrypoints.https.address=:443 --providers.file.filename=/routes.yml --ping
    ports: ["443:443"]
    networks: [front]
    configs:
      - {source: routes, target: /routes.yml}
    secrets: [cert, key]
    x-swarmnet: {health-http: 8080/ping} # it listens before it has loaded its routes
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}

  web:
    image: ${WEB_IMAGE:-localhost/whoami:1} # your application; the default exists only in a lab
    environment: {PGHOST: db, PGUSER: postgres}
    networks: [front, back]
    secrets: [db_password]
    depends_on: [db]
    x-swarmnet: {health-http: 80/}
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}

  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    networks: [back]
    secrets: [db_password]
    volumes: ["data:/var/lib/postgresql/data"]
    stop_signal: SIGINT
    stop_grace_period: 1m
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, start_period: 1m, start_interval: 1s}
    x-swarmnet:
      allow-from: [web]

networks:
  front:
  back: {internal: true}

volumes:
  data:

secrets:
  cert: {file: cert.pem}
  key: {file: key.pem}
  db_password: {environment: DB_PASSWORD}

configs:
  routes:
    # Traefik connects to the virtual IP of web, so it needs no access to Docker's socket.
    content: |
      tls:
        stores:
          default:
            defaultCertificate: {certFile: /run/secrets/cert, keyFile: /run/secrets/key}
      http:
        routers:
          web: {rule: "PathPrefix(`/`)", service: web, tls: {}}
        services:
          web:
            loadBalancer:
              servers: [{url: "http://web"}]
