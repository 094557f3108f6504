#!/bin/sh
# Runs before a pod gets SIGTERM. A pod that a scale-down removes is drained, so that it leaves the cluster with no item
# lost. Any other pod is expected back, and only hands off its slices on SIGTERM.
#
#   pre-stop.sh SECONDS    waits that long first, while Kubernetes removes the pod from the Service
sleep "$1"

account=/var/run/secrets/kubernetes.io/serviceaccount
case $KUBERNETES_SERVICE_HOST in
*:*) server="[$KUBERNETES_SERVICE_HOST]:$KUBERNETES_SERVICE_PORT" ;;
*) server="$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT" ;;
esac
scale=$(curl --silent --show-error --fail --max-time 5 --retry 3 --noproxy '*' --cacert $account/ca.crt \
    --header "Authorization: Bearer $(cat $account/token)" \
    "https://$server/apis/apps/v1/namespaces/$(cat $account/namespace)/statefulsets/${HENGE_NAME%-*}/scale") || exit
# Empty for a size of 0, when no pod is left to take the items.
size=$(echo "$scale" | tr -d ' \n' | sed -n 's/.*"spec":{"replicas":\([1-9][0-9]*\).*/\1/p')
if [ -z "$size" ] || [ "${HENGE_NAME##*-}" -lt "$size" ]; then exit 0; fi

# A node that is still joining refuses. The grace period ends the attempts.
until henge drain "$HENGE_NAME" --yes --force; do sleep 1; done
