- do: create
  put:
    Secret/db: {data: {encoded: YQ==}, stringData: {kept: b, plain: c}}
    Deployment/web:
      pod:
        containers: [{volumeMounts: [{name: db, mountPath: /db}]}]
        volumes: [{name: db, secret: {secretName: db}}]

- do: replace a key of data
  replace: {encoded: added}
  reloads: {Secret/db: [Deployment/web]}
  observe: {a volume follows the keys of its Secret: web files /db}

# kubectl removes the key from stringData, which is not stored, and leaves it in data.
- do: remove a key of stringData
  put: {Secret/db: {data: {added: YQ==}, stringData: {kept: b}}}
  reloads: {Secret/db: [Deployment/web]}
  observe: {a key that is removed from stringData stays: web sh ls /db | xargs}
  differs:
    a key that is removed from stringData stays: {value: added kept, note: "was updated: plain removed"}
