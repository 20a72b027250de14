# The file of variables is not in the repository.
services:
  api:
    image: api:1.0
    env_file:
      - .env.production
#> refused: stack.yml:6: services.api.env_file[0]: cannot read DIR/.env.production: no such file or directory
