# Copies one node's credentials to /security, so that its container can read neither a token nor another node's key.
set -eu
umask 077
cd /security
cp -f /secrets/ca.crt ca.crt
cp -f "/secrets/$KV_NODE_NAME.crt" tls.crt
cp -f "/secrets/$KV_NODE_NAME.key" tls.key

# A node with an empty volume knows only this file, so it must have the current tokens and not the first ones. A node
# with data revokes a token that has left the file. The volume therefore remembers each hash, in case its Secret is lost.
list=$(tr -d '\n' < /secrets/tokens.json)
lists() { printf %s "$list" | grep -q "\"name\" *: *\"$1\""; }
for role in admin metrics; do
    token= known= saved=/data/$role-token-hash
    if [ -e "/tokens/$role" ]; then token=$(tr -d '\r\n' < "/tokens/$role"); fi
    if [ -e $saved ]; then known=$(cat $saved); fi
    case ${token%%.*} in
        "" | "$token" | *[!a-z0-9-]*)
            if [ -z "$known" ]; then
                lists $role || continue
                echo "The Secret ${KV_NODE_NAME%-*}-$role has no valid token, and the first one may have been revoked." \
                    "Create the Secret again with the current token. After an install without hooks, run helm upgrade." >&2
                exit 1
            fi
            echo "The Secret ${KV_NODE_NAME%-*}-$role has no valid token, so this pod keeps the last one." >&2
            current=$known ;;
        *) current="${token%%.*} $(printf %s "$token" | sha256sum | cut -c 1-64)" ;;
    esac
    if [ "$current" != "$known" ]; then
        rm -f $saved
        # A node must start on a full volume too.
        { echo "$current" > $saved.new && sync $saved.new && mv $saved.new $saved && sync /data/; } ||
            echo "Cannot save the $role token's hash, so the next start needs its Secret." >&2
    fi
    name=${current% *} hash=${current#* }
    if [ $role = admin ]; then
        admin_hash=$hash scope='"rights":"admin"'
        case $list in *"$hash"*) continue ;; esac
    else
        # The list may let this token read keys. Narrowing it is permanent, so it must not be the admin token.
        if [ "$hash" = "${admin_hash-}" ]; then continue; fi
        scope='"rights":"read","prefix":"\\u0000metrics"'
    fi
    if lists "$name"; then old=$name; else old=$role; fi
    case $list in *"$hash"*) match=$hash ;; *) match="\"name\" *: *\"$old\"" ;; esac
    entry="{\"name\":\"$name\",$scope,\"sha256\":\"$hash\"}"
    list=$(printf %s "$list" | sed -E "s/\{[^{}]*${match}[^{}]*\}/$entry/")
done
printf '%s\n' "$list" > tokens.json
chmod 600 ca.crt tls.crt tls.key tokens.json
