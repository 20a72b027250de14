# The tag comes from a variable that is not set.
services:
  server:
    image: example.org/server:${IMAGE_TAG}
#> refused: stack.yml:4: services.server.image: the variable IMAGE_TAG is not set: set it, or write ${IMAGE_TAG:-} if it may be empty, or $$ for a dollar sign
