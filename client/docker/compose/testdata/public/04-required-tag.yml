# A release must be named.
services:
  api:
    image: ${REGISTRY}/api:${RELEASE:?name the release}
#> refused: stack.yml:4: services.api.image: the variable REGISTRY is not set: set it, if only to nothing with `REGISTRY=`, or write ${REGISTRY:-}, or $$ for a dollar sign
#> refused: stack.yml:4: services.api.image: the variable RELEASE is needed: name the release
