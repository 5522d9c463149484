- name: as kvctl login wrote it
  open: $dir/login
  expect: tls as app
- name: a final slash
  open: $dir/login/
  expect: tls as app
- name: no contexts file
  files: {contexts.json: null}
  open: $dir/login
  expect: tls as app
- name: a damaged contexts file
  files: {contexts.json: "{"}
  open: $dir/login
  expect: tls as app
- name: only the endpoints are read
  files: {login/renewal.json: {endpoints: "https://$tls", user: ada, cacert: none, new: [1]}}
  open: $dir/login
  expect: tls as app
- name: several endpoints without a scheme
  files: {login/renewal.json: {endpoints: "$down,$tls"}}
  open: $dir/login
  expect: tls as app
- name: a byte order mark
  files: {login/renewal.json: "\uFEFF{\"endpoints\": \"https://$tls\"}\r\n"}
  open: $dir/login
  expect: tls as app
- name: a byte order mark in the certificates and the key
  bom: [login/ca.crt, login/client.crt, login/client.key]
  open: $dir/login
  expect: tls as app
- name: no directory
  open: $dir/none
  expect: invalid
- name: a file instead of a directory
  open: $dir/login/ca.crt
  expect: invalid
- name: no renewal.json
  files: {login/renewal.json: null}
  open: $dir/login
  expect: invalid
- name: no ca.crt
  files: {login/ca.crt: null}
  open: $dir/login
  expect: invalid
- name: no client.crt
  files: {login/client.crt: null}
  open: $dir/login
  expect: invalid
- name: no client.key
  files: {login/client.key: null}
  open: $dir/login
  expect: invalid
- name: an empty renewal.json
  files: {login/renewal.json: ""}
  open: $dir/login
  expect: invalid
- name: a truncated renewal.json
  files: {login/renewal.json: '{"endpoints": "$tls"'}
  open: $dir/login
  expect: invalid
- name: not an object
  files: {login/renewal.json: []}
  open: $dir/login
  expect: invalid
- name: no endpoints
  files: {login/renewal.json: {}}
  open: $dir/login
  expect: invalid
- name: empty endpoints
  files: {login/renewal.json: {endpoints: ""}}
  open: $dir/login
  expect: invalid
- name: a list instead of a string
  files: {login/renewal.json: {endpoints: ["$tls"]}}
  open: $dir/login
  expect: invalid
