# The images are built on the spot.
#! image is missing: name one, or pass --build for a service with the key build
services:
  index: {build: {context: index/}, networks: [logs]}
networks: {logs: {driver: bridge}}
