# Copies the backups to the bucket "kvd" of the rclone remote "s3", which the key rclone.conf of
# the Secret kvd-rclone defines. See docs/containers.md.

updateStrategy: RollingUpdate  # otherwise the running pods would copy nothing
autoInit: false  # after the loss of all volumes, the pods must wait for the restore

options:
  backup-sync: >-
    timeout 6h /tools/rclone copy --files-from "$KVD_BACKUP_FILES" --no-traverse
    --s3-no-check-bucket "$1" "s3:kvd/$(basename "$1")"

# The member runs rclone itself, so that kvctl doctor and the alerts report a failed copy.
extraInitContainers:
  - name: rclone
    image: rclone/rclone:1.73.3
    command: [cp, /usr/local/bin/rclone, /tools/]
    volumeMounts: [{name: tools, mountPath: /tools}]
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
extraEnv:
  - {name: RCLONE_CONFIG, value: /rclone/rclone.conf}
extraVolumes:
  - {name: tools, emptyDir: {}}
  - {name: rclone, secret: {secretName: kvd-rclone}}
extraVolumeMounts:
  - {name: tools, mountPath: /tools, readOnly: true}
  - {name: rclone, mountPath: /rclone, readOnly: true}
