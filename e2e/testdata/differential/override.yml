services:
  web:
    command: [serve]
    environment: {MODE: production}
    ports: ["443"]
    volumes: ["/srv:/data"]
