# A migration from before jobs: a service that is never restarted. It has two files of variables.
version: '3'
services:
  migrator:
    image: example/app:prod
    command: ["./wait", "--timeout=300", "db:5432", "--", "migrate"]
    env_file: [app.env, ./app.env]
    deploy:
      restart_policy: {condition: none}
