services:
  db:
    image: localhost/x
    deploy: {replicas: 0}
    env_file: [{path: raw.env, format: raw}]
    environment:
      - PASSWORD=
      - FROM_SHELL
      - QUOTED
      - DERIVED
      - NOWHERE
      - NESTED=${UNSET:-${FULL}}
      - BRACES=${UNSET:-{a}}
