"""An informer made of the Kubernetes Python client: lists claims once, then watches, and prints each event as a line.

usage: informer.py NAMESPACE KUBECONFIG...    It takes the next configuration whenever its connection fails.
"""

import itertools
import sys
import time

import urllib3
from kubernetes import client, config, watch

namespace, *files = sys.argv[1:]
apis = [client.CustomObjectsApi(config.new_client_from_config(file)) for file in files]
claims = ("ipam.miloapis.com", "v1alpha1", namespace, "ipclaims")
version = apis[0].list_namespaced_custom_object(*claims)["metadata"]["resourceVersion"]
print("LISTED", flush=True)
for api in itertools.cycle(apis):
    try:
        stream = watch.Watch().stream(api.list_namespaced_custom_object, *claims, resource_version=version, timeout_seconds=60)
        for event in stream:
            version = event["object"]["metadata"]["resourceVersion"]
            print(event["type"], event["object"]["metadata"]["name"], flush=True)
    except client.ApiException as error:
        if error.status < 500:
            raise
    except (OSError, urllib3.exceptions.HTTPError):
        pass
    time.sleep(0.1)
