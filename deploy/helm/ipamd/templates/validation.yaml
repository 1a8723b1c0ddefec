{{- /*
The checks that values.schema.json cannot express, or not with a readable reason. Renders nothing.

`lookup` lets Helm refuse before it records a revision, but finds nothing when the chart is only rendered. So each such check
is also in the hook ipamd-secrets (integrations/kube/src/preflight.rs), and its values are in "ipamd.guardedValues".
*/ -}}

{{- define "ipamd.ipv4Pattern" -}}
((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])
{{- end }}

{{- define "ipamd.ipv4Number" -}}
{{- $number := 0 }}
{{- range splitList "." . }}{{ $number = add (mul $number 256) (atoi .) }}{{ end }}
{{- $number }}
{{- end }}

{{- $pods := .Values.podNetwork }}
{{- $ipv4 := include "ipamd.ipv4Pattern" . }}
{{- $even := "an even number of nodes tolerates no more failures than one node fewer; use 1, 3 or 5" }}

{{- if eq (mod .Values.replicas 2) 0 }}
  {{- fail (printf "replicas is %v: %s" .Values.replicas $even) }}
{{- end }}
{{- if regexMatch "^v?0\\.[0-6]\\.[0-9]+$" (include "ipamd.tag" .) }}
  {{- fail (printf "image.tag is %s, but this chart needs the image of 0.7.0 or later" (include "ipamd.tag" .)) }}
{{- end }}
{{- $sso := .Values.sso | default dict }}
{{- if and (values $sso | compact) (not (and $sso.issuer $sso.clientId)) }}
  {{- fail "single sign-on needs both sso.issuer and sso.clientId" }}
{{- end }}
{{- if and $sso.authMethod (not $sso.clientSecretName) }}
  {{- fail "sso.authMethod needs sso.clientSecretName" }}
{{- end }}
{{- if and .Values.secondaryNetworks.sticky (not .Values.secondaryNetworks.enabled) }}
  {{- fail "secondaryNetworks.sticky needs secondaryNetworks.enabled" }}
{{- end }}
{{- if and .Values.secondaryNetworks.nodeLabels (not .Values.secondaryNetworks.enabled) }}
  {{- fail "secondaryNetworks.nodeLabels needs secondaryNetworks.enabled" }}
{{- end }}
{{- if and .Values.backup.continuousVolume (not .Values.backup.continuous) }}
  {{- fail "backup.continuousVolume is set, but backup.continuous is false" }}
{{- end }}
{{- if and .Values.tls.minutes .Values.tls.certManager.enabled }}
  {{- fail "tls.minutes cannot be used with tls.certManager" }}
{{- end }}
{{- if and .Values.aggregatedApi.projects (not .Values.aggregatedApi.enabled) }}
  {{- fail "aggregatedApi.projects is set, but aggregatedApi.enabled is false" }}
{{- end }}
{{- if and .Values.tls.certManager.issuerRef (not .Values.tls.certManager.enabled) }}
  {{- fail "tls.certManager.issuerRef is set, but tls.certManager.enabled is false" }}
{{- end }}

{{- $nodeCidrs := .Values.nodeCidrs | default dict }}
{{- $external := .Values.external | default dict }}
{{- if $nodeCidrs.cluster }}
  {{- if $pods.enabled }}
    {{- fail "nodeCidrs cannot be used with podNetwork, whose plugin does not read a Node's CIDR" }}
  {{- end }}
  {{- if and (gt (len $nodeCidrs.pools) 2) (not $nodeCidrs.nodeLabels) }}
    {{- fail "nodeCidrs.pools takes one pool for each address family, unless nodeCidrs.nodeLabels chooses among them" }}
  {{- end }}
{{- else if or $nodeCidrs.pools $nodeCidrs.nodeLabels $nodeCidrs.recordOnly $nodeCidrs.apiServerHost $nodeCidrs.nodeSelector $nodeCidrs.replicas }}
  {{- fail "nodeCidrs has a value, but nodeCidrs.cluster is empty: give this Kubernetes cluster a name" }}
{{- end }}
{{- $balancers := .Values.loadBalancers | default dict }}
{{- if $balancers.cluster }}
  {{- if not $balancers.pools }}
    {{- fail "loadBalancers.pools is empty: name the pools of the Services' addresses" }}
  {{- end }}
  {{- range $pool, $namespaces := $balancers.namespaces }}
    {{- if not (has $pool $balancers.pools) }}
      {{- fail (printf "loadBalancers.namespaces has the pool %s, which is not in loadBalancers.pools" $pool) }}
    {{- end }}
    {{- if and (has "*" $namespaces) (gt (len $namespaces) 1) }}
      {{- fail (printf "loadBalancers.namespaces.%s has both \"*\" and other namespaces: remove one or the other" $pool) }}
    {{- end }}
  {{- end }}
  {{- range $balancers.autoAssign }}
    {{- if not (has . $balancers.pools) }}
      {{- fail (printf "loadBalancers.autoAssign has the pool %s, which is not in loadBalancers.pools" .) }}
    {{- end }}
  {{- end }}
  {{- if eq $balancers.cluster ($nodeCidrs.cluster | default "") }}
    {{- fail (printf "loadBalancers.cluster equals nodeCidrs.cluster, but each controller reports under its own name: use %s-lb" $balancers.cluster) }}
  {{- end }}
  {{- if and $balancers.secretName (not $external.secretName) }}
    {{- fail "loadBalancers.secretName is only for a second token, beside that of external.secretName" }}
  {{- end }}
  {{- if and $nodeCidrs.cluster $external.secretName (not $balancers.secretName) }}
    {{- fail "the token in external.secretName is that of nodeCidrs: name another Secret in loadBalancers.secretName" }}
  {{- end }}
{{- else if omit $balancers "tenant" "deletedServiceGraceSeconds" "metricsPort" "resources" | values | compact }}
  {{- fail "loadBalancers has a value, but loadBalancers.cluster is empty: give this controller a name" }}
{{- else if and $external.endpoints (not $nodeCidrs.cluster) }}
  {{- fail "external.endpoints is set, but nodeCidrs.cluster is empty, and so is loadBalancers.cluster" }}
{{- end }}
{{- if and .Values.cni.controllerReplicas (not (include "ipamd.hasCni" .)) }}
  {{- fail "cni.controllerReplicas needs podNetwork or secondaryNetworks" }}
{{- end }}
{{- if and $nodeCidrs (not $nodeCidrs.apiServerHost) (ne (int $nodeCidrs.apiServerPort) 6443) }}
  {{- fail "nodeCidrs.apiServerPort needs nodeCidrs.apiServerHost" }}
{{- end }}
{{- if and $external.secretName (not $external.endpoints) }}
  {{- fail "external.secretName is set, but external.endpoints is empty" }}
{{- end }}
{{- range $external.endpoints }}
  {{- if ne (hasPrefix "https:" .) (not (empty $external.secretName)) }}
    {{- fail (printf "external.endpoints has %s: https needs external.secretName, and a token needs https" .) }}
  {{- end }}
{{- end }}
{{- if $external.endpoints }}
  {{- $ofServer := dict "podNetwork" $pods.enabled "secondaryNetworks" .Values.secondaryNetworks.enabled "aggregatedApi" .Values.aggregatedApi.enabled
    "backup" (or .Values.backup.enabled .Values.backup.continuous) "sso" $sso.issuer "env" .Values.env "nodeSelector" .Values.nodeSelector
    "tls" (or .Values.tls.certManager.enabled .Values.tls.extraNames) "storage" .Values.storage.className
    "replicas" (ne (int .Values.replicas) 3) }}
  {{- range $name, $isSet := $ofServer }}
    {{- if $isSet }}
      {{- fail (printf "%s does not apply with external.endpoints, since the chart then installs no ipamd" $name) }}
    {{- end }}
  {{- end }}
  {{- if lookup "v1" "Service" .Release.Namespace "ipamd" }}
    {{- fail "external.endpoints would remove the ipamd of this namespace. Install the controller in another one" }}
  {{- end }}
{{- end }}

{{- if $pods.enabled }}
  {{- if not $pods.hosts }}
    {{- fail "podNetwork.hosts is empty: list the addresses of three Kubernetes nodes, as in --set 'podNetwork.hosts={10.0.0.1,10.0.0.2,10.0.0.3}'" }}
  {{- end }}
  {{- if eq (mod (len $pods.hosts) 2) 0 }}
    {{- fail (printf "podNetwork.hosts has %d addresses: %s" (len $pods.hosts) $even) }}
  {{- end }}
  {{- if not (has (int .Values.replicas) (list 3 (len $pods.hosts))) }}
    {{- fail "replicas differs from the number of podNetwork.hosts, each of which runs one node; leave it out" }}
  {{- end }}
  {{- if or .Values.nodeSelector .Values.storage.className }}
    {{- fail "nodeSelector and storage do not apply with podNetwork: ipamd runs on podNetwork.hosts and keeps its data in podNetwork.dataDir" }}
  {{- end }}
  {{- if .Values.tls.certManager.enabled }}
    {{- fail "tls.certManager cannot be used with podNetwork: cert-manager's pods need the network that would wait for their certificate" }}
  {{- end }}
  {{- $hostPattern := empty (include "ipamd.hasIpv6Hosts" .) | ternary $ipv4 "[0-9a-fA-F]*:[0-9a-fA-F:]+" }}
  {{- range $pods.hosts }}
    {{- if not (regexMatch (printf "^%s$" $hostPattern) .) }}
      {{- fail (printf "podNetwork.hosts has %q, which is not an %s address" . (eq $hostPattern $ipv4 | ternary "IPv4" "IPv6")) }}
    {{- end }}
  {{- end }}
  {{- with $pods.cidr6 }}
    {{- if not (regexMatch "^[0-9a-fA-F]+:[0-9a-fA-F:]+/[0-9]{1,3}$" .) }}
      {{- fail (printf "podNetwork.cidr6 is %q: it must be an IPv6 CIDR such as fd00:10:244::/56" .) }}
    {{- end }}
    {{- if lt (int $pods.mtu) 1280 }}
      {{- fail (printf "podNetwork.mtu is %v, but IPv6 needs at least 1280" $pods.mtu) }}
    {{- end }}
    {{- $blockLength := $pods.blockLength6 | default 120 | int }}
    {{- if lt (sub $blockLength (splitList "/" . | last | atoi)) 4 }}
      {{- fail (printf "podNetwork.cidr6 %s has no room for 16 blocks of /%d (podNetwork.blockLength6)" . $blockLength) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and $pods.enabled (or $pods.cidr (not $pods.cidr6)) }}
  {{- if not (regexMatch (printf "^%s/([1-9]|[12][0-9]|30)$" $ipv4) $pods.cidr) }}
    {{- fail (printf "podNetwork.cidr is %q: it must be an IPv4 CIDR such as 10.244.0.0/16" $pods.cidr) }}
  {{- end }}
  {{- $length := splitList "/" $pods.cidr | last | atoi }}
  {{- $first := splitList "/" $pods.cidr | first | include "ipamd.ipv4Number" | int64 }}
  {{- $size := 1 }}
  {{- range until (sub 32 $length | int) }}{{ $size = mul $size 2 }}{{ end }}
  {{- if ne (mod $first $size) 0 }}
    {{- $n := sub $first (mod $first $size) }}
    {{- fail (printf "podNetwork.cidr %s has host bits set; the network is %d.%d.%d.%d/%d" $pods.cidr (div $n 16777216) (mod (div $n 65536) 256) (mod (div $n 256) 256) (mod $n 256) $length) }}
  {{- end }}
  {{- $blocks := 1 }}
  {{- range until (sub $pods.blockLength $length | max 0 | int) }}{{ $blocks = mul $blocks 2 }}{{ end }}
  {{- if or (lt (int $pods.blockLength) $length) (lt (int $blocks) (len $pods.hosts)) }}
    {{- fail (printf "podNetwork.cidr %s has no room for a /%v (podNetwork.blockLength) for each host" $pods.cidr $pods.blockLength) }}
  {{- end }}
  {{- range $pods.hosts }}
    {{- if and (not (contains ":" .)) (eq (div (include "ipamd.ipv4Number" . | int64) $size) (div $first $size)) }}
      {{- fail (printf "podNetwork.cidr %s contains the host %s" $pods.cidr .) }}
    {{- end }}
  {{- end }}
  {{- with lookup "v1" "Service" "default" "kubernetes" }}
    {{- if and (regexMatch (printf "^%s$" $ipv4) .spec.clusterIP) (eq (div (include "ipamd.ipv4Number" .spec.clusterIP | int64) $size) (div $first $size)) }}
      {{- fail (printf "podNetwork.cidr %s overlaps the addresses of Services, such as %s" $pods.cidr .spec.clusterIP) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if not $pods.enabled }}
  {{- if or $pods.cidr $pods.cidr6 $pods.hosts }}
    {{- fail "podNetwork.cidr or podNetwork.hosts is set, but podNetwork.enabled is false" }}
  {{- end }}
  {{- if and .Values.secondaryNetworks.enabled .Values.tls.certManager.enabled (not .Values.secondaryNetworks.clusterIP) }}
    {{- fail "secondaryNetworks.clusterIP is required with cert-manager, since the certificate must name it: choose a free address in the range of Services" }}
  {{- end }}
{{- end }}

{{- if lookup "apps/v1" (ternary "StatefulSet" "DaemonSet" $pods.enabled) .Release.Namespace "ipamd" }}
  {{- fail "podNetwork.enabled cannot be changed in an existing installation: ipamd would start again without its data. Did you forget --reuse-values?" }}
{{- end }}

{{- /* The setup hook runs only after the rollout, when a changed value has already reached the hosts. */ -}}
{{- if $pods.enabled }}
  {{- $members := lookup "v1" "ConfigMap" .Release.Namespace "ipamd-members" }}
  {{- $dataDir := dig "metadata" "annotations" "ipamd/data-dir" $pods.dataDir $members }}
  {{- if ne $dataDir $pods.dataDir }}
    {{- fail (printf "podNetwork.dataDir cannot be changed from %s: ipamd would start again without its data" $dataDir) }}
  {{- end }}
  {{- range $index, $host := $pods.hosts }}
    {{- $id := printf "node-id = %d" (add1 $index) }}
    {{- $before := dig "data" (printf "%s.toml" (replace ":" "-" $host)) $id $members }}
    {{- if ne $before $id }}
      {{- fail (printf "podNetwork.hosts cannot be reordered: the position of a host is its node ID, and %s has %s" $host $before) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if include "ipamd.hasCni" . }}
  {{- $tenant := lookup "v1" "ConfigMap" .Release.Namespace "ipamd-tenant" | dig "data" "tenant" .Values.cni.tenant }}
  {{- if ne $tenant .Values.cni.tenant }}
    {{- fail (printf "cni.tenant is %s, but this cluster uses the tenant %s. If no pod uses its addresses, delete ConfigMap ipamd-tenant" .Values.cni.tenant $tenant) }}
  {{- end }}
{{- end }}

{{- if or (include "ipamd.hasCni" .) (and $external.endpoints $nodeCidrs.cluster) }}
  {{- $level := lookup "v1" "Namespace" "" .Release.Namespace | dig "metadata" "labels" "pod-security.kubernetes.io/enforce" "privileged" }}
  {{- $need := empty (include "ipamd.hasCni" .) | ternary "the node CIDR controller needs the host's network" "the agent needs the host's network and directories" }}
  {{- if ne $level "privileged" }}
    {{- fail (printf "%s, which the Pod Security level %s forbids: kubectl label namespace %s --overwrite pod-security.kubernetes.io/enforce=privileged" $need $level .Release.Namespace) }}
  {{- end }}
{{- end }}
