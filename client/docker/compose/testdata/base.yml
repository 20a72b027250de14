services:
  base: {image: x}
