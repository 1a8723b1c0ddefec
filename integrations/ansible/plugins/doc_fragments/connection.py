"""The documentation of the options that all plugins of the collection share."""


class ModuleDocFragment:
    DOCUMENTATION = r"""
options:
  endpoints:
    description: The URLs of the nodes, which are tried in turn. Defaults to E(IPAMCTL_ENDPOINTS).
    type: list
    elements: str
  tenant: {type: str, description: The tenant. Defaults to E(IPAMCTL_TENANT).}
  token: {type: str, description: A bearer token.}
  token_file: {type: path, description: A file with a bearer token. Defaults to E(IPAMCTL_TOKEN_FILE).}
  ca_file: {type: path, description: "The CA certificates of the nodes. Defaults to E(IPAMCTL_CA_FILE), then to the system's."}
  cert:
    description: A client certificate, as a directory with C(tls.crt) and C(tls.key) or a file with both.
      Defaults to E(IPAMCTL_CERT).
    type: path
  timeout: {type: int, default: 30, description: "The time limit of a request with its retries, in seconds."}
"""
