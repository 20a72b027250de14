# Uneven indentation, one volume at several paths, and ports from variables that are not set.
volumes:
 shared:
services:
 names:
      image: registry.example:5000/names
      restart: always
      environment:
               - ALLOWED_HOST=%
      ports:
              - ${NAMES_PORT:-}:53/udp
      volumes:
          - 'shared:/etc/names/'
          - 'shared:/lock/'
      depends_on: ["db"]
 db: {image: "registry.example:5000/db", command: seed}
