# No version, four spaces, a bind beside the file, and a check that a rollback relies on.
services:
    backend:
        image: registry.example/backend
        ports:
            - {target: 8000, published: 8072, protocol: tcp, mode: ingress}
        volumes:
            - ./app.env:/app/settings:ro
        healthcheck:
            test: ["CMD-SHELL", "wget -qO- localhost:8000 || exit 1"]
            retries: 10
            start_period: 20s
        deploy:
            update_config: {order: start-first, failure_action: rollback}
            rollback_config: {parallelism: 1, order: stop-first}
