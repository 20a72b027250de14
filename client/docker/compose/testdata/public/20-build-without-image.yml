# A file for Compose on one machine.
services:
  gateway:
    build: .
    links: [db]
  db: {image: mongo, command: --auth}
#> warning: stack.yml:4: services.gateway.build: ignored: pass --build, or build and push the image first
#> refused: stack.yml:3: services.gateway: image is missing: name one, or pass --build for a service with the key build
