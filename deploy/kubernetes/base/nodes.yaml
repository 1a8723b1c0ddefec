apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ipamd
  labels:
    app.kubernetes.io/name: ipamd
spec:
  replicas: 3
  serviceName: ipamd-peers
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipamd
    spec:
      automountServiceAccountToken: false
      # A Service named `ipamd` would set IPAMD_PORT and other variables with our prefix.
      enableServiceLinks: false
      # 3 s for preStop, at most 60 s until it is this node's turn to stop, 15 s to stop.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: ipamd
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: ipamd
      containers:
        - name: ipamd
          image: ipamd:latest
          imagePullPolicy: IfNotPresent
          args: [serve]
          envFrom:
            - configMapRef:
                name: ipamd
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: IPAMD_CLUSTER_DNS
              value: ipamd-peers.$(NAMESPACE).svc:7401
          ports:
            - name: http
              containerPort: 7400
            - name: peers
              containerPort: 7401
          # A node answers only after it has replayed its log, which can take minutes.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 1800
          # An overloaded node must survive: it is killed only after 30 s without an answer. A hung node must be gone within
          # 45 s: a rolling update does not wait for it, and the next node waits only 60 s before it stops and quorum is lost.
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 3
            terminationGracePeriodSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              # Until no service sends new requests here.
              sleep:
                seconds: 3
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
