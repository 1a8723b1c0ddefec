# Asks the hosts for their addresses, and releases those of deleted or reinstalled Nodes. See docs/guides/removed-hosts.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ipam-cni-controller
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ipam-cni-controller
rules:
  - {apiGroups: [""], resources: [nodes, pods], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ipam-cni-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ipam-cni-controller}
subjects:
  - {kind: ServiceAccount, name: ipam-cni-controller, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ipam-cni-controller
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [ipam-cni-nodes], verbs: [get, update]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [ipam-cni-controller], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ipam-cni-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ipam-cni-controller}
subjects:
  - {kind: ServiceAccount, name: ipam-cni-controller, namespace: kube-system}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ipam-cni-controller
  labels:
    app.kubernetes.io/name: ipam-cni-controller
spec:
  replicas: 2
  # There may be no host for an additional pod.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: ipam-cni-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipam-cni-controller
    spec:
      serviceAccountName: ipam-cni-controller
      enableServiceLinks: false
      # It must run when the pool has no block left.
      hostNetwork: true
      priorityClassName: system-cluster-critical
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: ipam-cni-controller
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: controller
          image: ipamd:latest
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/ipam-kube]
          args:
            - controller
            - --grace-seconds=600
            - --token=/token/token
            - --ca=/authority/ca.crt
            - --leader-elect
            - --heartbeat-file=/heartbeat/file
          readinessProbe:
            exec: {command: [/usr/bin/ipam-kube, probe, /heartbeat/file]}
            timeoutSeconds: 10
          livenessProbe:
            exec: {command: [/usr/bin/ipam-kube, probe, /heartbeat/file]}
            timeoutSeconds: 10
          envFrom:
            - configMapRef:
                name: ipam-cni
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: heartbeat, mountPath: /heartbeat}
            - {name: token, mountPath: /token, readOnly: true}
            - {name: authority, mountPath: /authority, readOnly: true}
      volumes:
        - {name: heartbeat, emptyDir: {medium: Memory}}
        - name: authority
          configMap:
            name: ipam-cni-authority
        - name: token
          projected:
            sources:
              - serviceAccountToken:
                  audience: ipamd
                  expirationSeconds: 3600
                  path: token
