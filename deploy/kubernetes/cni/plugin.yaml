apiVersion: v1
kind: ServiceAccount
metadata:
  name: ipam-cni
  labels:
    app.kubernetes.io/name: ipam-cni
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ipam-cni
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ipam-cni
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ipam-cni}
subjects:
  - {kind: ServiceAccount, name: ipam-cni, namespace: kube-system}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ipam-cni
  labels:
    app.kubernetes.io/name: ipam-cni
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ipam-cni
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 10%
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipam-cni
    spec:
      serviceAccountName: ipam-cni
      enableServiceLinks: false
      # There is no pod network before it has run.
      hostNetwork: true
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      terminationGracePeriodSeconds: 5
      initContainers:
        - name: install
          image: ipamd:latest
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/ipam-cni]
          args:
            - install
            - --conflist=/network/10-podnet.conflist
            - --token=/token/token
            - --ca=/authority/ca.crt
          envFrom:
            - configMapRef:
                name: ipam-cni
          resources: &resources
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 64Mi
          securityContext: &security
            # The machine's folders are root's. It needs none of root's capabilities.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: programs
              mountPath: /opt/cni/bin
            - name: networks
              mountPath: /etc/cni/net.d
            - name: state
              mountPath: /var/lib/cni
            - &network
              name: network
              mountPath: /network
              readOnly: true
            - &token
              name: token
              mountPath: /token
              readOnly: true
            - &authority
              name: authority
              mountPath: /authority
              readOnly: true
      containers:
        - name: agent
          image: ipamd:latest
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/ipam-cni]
          args:
            - agent
            - --every=60s
            - --token=/token/token
            - --ca=/authority/ca.crt
          resources: *resources
          securityContext: *security
          volumeMounts:
            - name: state
              mountPath: /var/lib/cni
            - *token
            - *authority
            # The pods' network namespaces, those of later pods too.
            - name: namespaces
              mountPath: /var/run/netns
              mountPropagation: HostToContainer
              readOnly: true
        - name: routes
          image: ipamd:latest
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/ipam-kube]
          # Add --no-routes if you route the blocks by other means.
          args:
            - agent
            - --token=/token/token
            - --ca=/authority/ca.crt
          envFrom:
            - configMapRef:
                name: ipam-cni
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          resources: *resources
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: state
              mountPath: /var/lib/cni
            - *token
            - *authority
      volumes:
        - name: programs
          hostPath:
            path: /opt/cni/bin
            type: DirectoryOrCreate
        - name: networks
          hostPath:
            path: /etc/cni/net.d
            type: DirectoryOrCreate
        - name: state
          hostPath:
            path: /var/lib/cni
            type: DirectoryOrCreate
        - name: namespaces
          hostPath:
            path: /var/run/netns
            type: DirectoryOrCreate
        - name: network
          configMap:
            name: ipam-cni-network
        - name: authority
          configMap:
            name: ipam-cni-authority
        - name: token
          projected:
            sources:
              # The kubelet renews it; the agent brings it to where the plugin reads it.
              - serviceAccountToken:
                  audience: ipamd
                  expirationSeconds: 3600
                  path: token
