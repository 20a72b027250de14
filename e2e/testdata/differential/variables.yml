services:
  db:
    image: localhost/x
    deploy: {replicas: 0}
    env_file: app.env
    environment:
      - PASSWORD=
      - FROM_SHELL=
      - QUOTED
      - DERIVED
      - NOWHERE
      - BARE_DEFAULT=${UNSET:-$FULL}
      - BRACES=${FULL:-{a}}
      - HASH=${UNSET:-$2y$05$abc}
