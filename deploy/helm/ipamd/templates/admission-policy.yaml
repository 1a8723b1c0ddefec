{{- /*
`kubectl apply` does not wait for the hook ipamd-secrets, so the API server refuses values that the hook has not approved.

The parameter is a Service because the API server always watches those. Its watch of ConfigMaps ends with the last policy that
uses them, and a reinstalled policy would see stale ones. Dry runs pass, since Argo CD may compare by one before it runs hooks.
*/ -}}
{{- if include "ipamd.hasAdmissionPolicy" . }}
{{- $namespace := .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ipamd.{{ $namespace }}
spec:
  paramKind: {apiVersion: v1, kind: Service}
  matchConstraints:
    objectSelector:
      matchExpressions:
        - {key: app.kubernetes.io/name, operator: In, values: [ipamd, ipamd-agent, ipamd-backup, ipamd-continuous-backup, ipamd-controller, ipamd-renewal, ipamd-setup]}
    resourceRules:
      - apiGroups: ["", apps, batch, policy, rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [configmaps, services, serviceaccounts, daemonsets, deployments, statefulsets, jobs, cronjobs,
          poddisruptionbudgets, roles, rolebindings, clusterroles, clusterrolebindings]
  matchConditions:
    - name: of-this-release
      expression: >-
        !request.dryRun && object.metadata.?annotations[?'ipamd/values'].hasValue() &&
        (object.metadata.?namespace.orValue('') == '{{ $namespace }}' || object.metadata.name.endsWith(':{{ $namespace }}'))
  variables:
    - {name: wanted, expression: "object.metadata.annotations['ipamd/values']"}
    - {name: before, expression: "oldObject == null ? '' : oldObject.metadata.?annotations[?'ipamd/values'].orValue('')"}
    - {name: installed, expression: "params.metadata.?annotations[?'ipamd/values'].orValue('')"}
    - {name: approved, expression: "params.metadata.?annotations[?'ipamd/approved-values'].orValue('')"}
  validations:
    - expression: variables.wanted in [variables.before, variables.installed, variables.approved]
      reason: Forbidden
      messageExpression: >-
        'the Job ipamd-secrets has not approved ' +
        variables.wanted.split(' ').filter(value, !(value in variables.installed.split(' '))).join(' ') +
        '. Apply again when it has completed; if it fails, its log says why. If it is left from an earlier apply, delete it first'
    - expression: >-
        request.kind.kind != 'DaemonSet' || (oldObject != null && object.spec == oldObject.spec) ||
        namespaceObject.metadata.?labels[?'pod-security.kubernetes.io/enforce'].orValue('privileged') == 'privileged'
      reason: Forbidden
      message: "the Pod Security level forbids its pods: kubectl label namespace {{ $namespace }} --overwrite pod-security.kubernetes.io/enforce=privileged"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ipamd.{{ $namespace }}
spec:
  policyName: ipamd.{{ $namespace }}
  paramRef: {name: ipamd, namespace: {{ quote $namespace }}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
{{- end }}
