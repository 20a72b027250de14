# A service names the proxy's network, and the file does not declare it.
services:
  panel:
    image: example/panel
    networks:
      - public
networks:
  default: {driver: overlay}
#> refused: stack.yml:6: services.panel.networks.public: "public" is not declared: add it under the top key networks
