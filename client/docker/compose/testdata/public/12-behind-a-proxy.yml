# Labels for a proxy, with backquotes and ampersands, and a variable that is empty.
services:
  site:
    image: example/site
    networks: [outer, inner]
    environment: [BASE_PATH=, "DB_NAME=${DB_NAME:-site}"]
    deploy:
      labels:
        - traefik.enable=1
        - traefik.http.routers.site.rule=Host(`example.org`) && PathPrefix(`/api`)
networks:
  outer: {external: true, name: proxy}
  inner:
