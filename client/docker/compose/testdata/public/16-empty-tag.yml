# The tag comes from a variable that is not set.
services:
  server:
    image: example.org/server:${IMAGE_TAG}
#> refused: stack.yml:4: services.server.image: the variable IMAGE_TAG is not set: set it, if only to nothing with `IMAGE_TAG=`, or write ${IMAGE_TAG:-}, or $$ for a dollar sign
