# A volume without a name below a bind, as on a developer's machine.
services:
  client:
    image: 'example/course:client'
    stdin_open: true
    volumes:
      - /app/modules
      - ./client:/app
    deploy:
      resources:
        limits: {cpus: '0.10', memory: 200M}
