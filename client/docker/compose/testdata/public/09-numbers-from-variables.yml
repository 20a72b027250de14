# Every number comes from a variable, and the file with them is missing.
services:
  back:
    image: example/back:${TAG:-latest}
    deploy:
      replicas: ${BACK_MIN}
      resources:
        limits:
          cpus: "${BACK_CPUS}"
#> refused: stack.yml:6: services.back.deploy.replicas: the variable BACK_MIN is not set: set it, if only to nothing with `BACK_MIN=`, or write ${BACK_MIN:-}, or $$ for a dollar sign
#> refused: stack.yml:9: services.back.deploy.resources.limits.cpus: the variable BACK_CPUS is not set: set it, if only to nothing with `BACK_CPUS=`, or write ${BACK_CPUS:-}, or $$ for a dollar sign
