set -eu
config=/etc/kv/cluster.json
# A kernel without IPv6 cannot listen on [::].
if [ ! -e /proc/net/if_inet6 ]; then
    sed 's/"\[::\]:/"0.0.0.0:/' $config > /tmp/cluster.json
    config=/tmp/cluster.json
fi
if [ -e /tmp/zone ]; then export KV_NODE_ZONE="$(cat /tmp/zone)${KV_NODE_ZONE:+/$KV_NODE_ZONE}"; fi
# A StatefulSet cannot stop one pod, but some steps of a recovery need a stopped node and its volume.
while [ -e /tmp/stopped ]; do
    trap exit TERM
    sleep 1
done
exec kv node --config $config
