version: v2
modules:
  - path: .
lint:
  use: [STANDARD]
  except:
    # One service answers with the objects themselves; a wrapper a method would only repeat them.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    - SERVICE_SUFFIX
# Stored messages and those between nodes must keep their encoding. make apidiff also guards the documented names.
breaking:
  use: [WIRE]
