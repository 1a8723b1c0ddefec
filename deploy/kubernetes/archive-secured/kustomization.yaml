# Archives the events every five minutes, for a cluster of ../secured. The secret `ipamd-archive` has a token with the role viewer in all tenants.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ipam
resources:
  - ../archive
patches:
  - patch: |
      apiVersion: batch/v1
      kind: CronJob
      metadata:
        name: ipamd-archive
      spec:
        jobTemplate:
          spec:
            template:
              spec:
                containers:
                  - name: archive
                    env:
                      - name: IPAMCTL_ENDPOINTS
                        value: https://ipamd.ipam.svc:7400
                      - name: IPAMCTL_CA_FILE
                        value: /authority/ca.crt
                      - name: IPAMCTL_TOKEN_FILE
                        value: /token/token
                    volumeMounts:
                      - name: authority
                        mountPath: /authority
                        readOnly: true
                      - name: token
                        mountPath: /token
                        readOnly: true
                volumes:
                  - name: authority
                    secret:
                      secretName: ipamd-tls
                      defaultMode: 0440
                      items:
                        - key: ca.crt
                          path: ca.crt
                  - name: token
                    secret:
                      secretName: ipamd-archive
                      defaultMode: 0440
