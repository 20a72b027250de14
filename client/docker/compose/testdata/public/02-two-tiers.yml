# Networks and a volume without settings, and ports without quotes.
services:
  queue: {image: redis:8, networks: [front]}
  db:
    image: postgres:17
    volumes:
      - rows:/var/lib/postgresql/data
    networks: [back]
  worker:
    image: example.org/poll/worker:main
    ports:
      - 8022:22
    networks: [front, back]
    deploy: {replicas: 2}
networks:
  front:
  back:
volumes:
  rows:
