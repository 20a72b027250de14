# A file with the same name, for another tool.
provider: {name: functions}
functions:
  scan: {image: example/scan}
#> refused: stack.yml:2: provider: there is no such key
#> refused: stack.yml:3: functions: there is no such key
