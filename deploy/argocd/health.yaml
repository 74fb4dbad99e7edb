# Argo CD's health rules for Muster's own kinds. It knows Jobs and Deployments already.
#
#   kubectl -n argocd patch configmap argocd-cm --patch-file deploy/argocd/health.yaml
data:
  resource.customizations.health.muster.sh_Cluster: &ready |
    local passing = {NotLookedAt = true, RollingOut = true, NoReadyReplica = true}
    for _, condition in ipairs(obj.status and obj.status.conditions or {}) do
      if condition.type == "Ready" then
        local status = "Degraded"
        if condition.status == "True" then
          status = "Healthy"
        elseif condition.status == "Unknown" or passing[condition.reason] then
          status = "Progressing"
        end
        return {status = status, message = condition.message}
      end
    end
    return {status = "Progressing", message = "It has no status yet"}
  resource.customizations.health.muster.sh_BurstPool: *ready
  resource.customizations.health.muster.sh_Notifier: *ready
  resource.customizations.health.muster.sh_PriceBook: *ready
  # Some versions of Argo CD's own rule wait for conditions that only Knative sets.
  resource.customizations.health.serving.kserve.io_InferenceService: *ready
  resource.customizations.health.muster.sh_Budget: |
    for _, condition in ipairs(obj.status and obj.status.conditions or {}) do
      if condition.type == "Exhausted" and condition.status == "True" then
        return {status = "Suspended", message = condition.message}
      end
    end
    return {status = "Healthy"}
  resource.customizations.health.muster.sh_PipelineRun: |
    local condition = obj.status and obj.status.conditions and obj.status.conditions[1]
    if not condition then
      return {status = "Progressing", message = "Its steps are running"}
    end
    return {status = condition.type == "Complete" and "Healthy" or "Degraded", message = condition.message}
  resource.customizations.health.muster.sh_GameDay: |
    local report = obj.status and obj.status.report
    if report and report.verdict == "Failed" then
      return {status = "Degraded", message = "Its last run failed"}
    end
    return {status = "Healthy"}
