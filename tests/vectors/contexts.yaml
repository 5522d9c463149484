# Files that kvctl writes.
- name: the context of a login
  expect: tls as app
- name: the current context
  kvctl: &two ["context set x --endpoints $a", "context set y.2_@-z --endpoints $b", context use x]
  expect: a
- name: a name takes precedence over the current context
  kvctl: *two
  open: y.2_@-z
  expect: b
- name: a user with a password file, and flags
  files: {contexts.json: null, "pass wörd": "secret\n"}
  kvctl:
    - context set x --endpoints $down,$b --fixed-endpoints
      --user zoë --password-file '$dir/pass wörd'
  open: x
  expect: b as zoë:secret
- name: TLS files select TLS for an endpoint without a scheme
  kvctl:
    - context set x --endpoints $tls --cacert $dir/login/ca.crt
      --cert $dir/login/client.crt --key $dir/login/client.key
  open: x
  expect: tls as app
- name: an http endpoint beside a CA file
  kvctl: ["context set x --endpoints http://$a --cacert $dir/login/ca.crt"]
  open: x
  expect: a
  except: {Python: invalid}
- name: only libkvd can skip the verification
  kvctl:
    - context set x --endpoints $tls --insecure-skip-tls-verify
      --cert $dir/login/client.crt --key $dir/login/client.key
  open: x
  expect: invalid
  except: {C: tls as app}
- name: an unknown name
  open: other
  expect: invalid

# The file as a whole.
- name: no file
  files: {contexts.json: null}
  expect: invalid
- name: an empty file
  files: {contexts.json: ""}
  expect: invalid
- name: a truncated file
  files: {contexts.json: '{"current": "x", "contexts": {"x": {"endpoints": "$a"}'}
  expect: invalid
- name: not an object
  files: {contexts.json: []}
  expect: invalid
- name: no current context
  files: {contexts.json: {contexts: {x: {endpoints: "$a"}}}}
  expect: invalid
- name: the current context does not exist
  files: {contexts.json: {current: z, contexts: {x: {endpoints: "$a"}}}}
  expect: invalid
- name: a byte order mark
  files: {contexts.json: "\uFEFF{\"contexts\": {\"x\": {\"endpoints\": \"$a\"}}}\r\n"}
  open: x
  expect: a
- name: a duplicate name
  files: {contexts.json: '{"contexts": {"x": {"endpoints": "$a"}, "x": {"endpoints": "$b"}}}'}
  open: x
  expect: b
  except: {C: invalid}
- name: another context is invalid
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$a"}, z: {endpoints: 1}}}}
  expect: a
  except: {C: invalid}

# Endpoints.
- name: spaces and empty items
  files: {contexts.json: {current: x, contexts: {x: {endpoints: " $down ,, $down $b,"}}}}
  expect: b
- name: line breaks
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$down\n$b\n"}}}}
  expect: b
- name: an uppercase scheme and a final slash
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "HTTP://$a/"}}}}
  expect: a
- name: a comment ends at the next comma
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "# $a, $down (was $a), $b"}}}}
  expect: b
- name: a comment beside line breaks
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "# $a\n,$b"}}}}
  expect: invalid
- name: only a comment
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "# $a"}}}}
  expect: invalid
- name: no endpoints
  files: {contexts.json: {current: x, contexts: {x: {}}}}
  expect: invalid
- name: a list instead of a string
  files: {contexts.json: {current: x, contexts: {x: {endpoints: ["$a"]}}}}
  expect: invalid
- name: an unknown scheme
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "ftp://$a"}}}}
  expect: invalid
- name: a path
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "http://$a/v3"}}}}
  expect: invalid
- name: a user in an endpoint
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "http://ada@$a"}}}}
  expect: invalid
- name: a port out of range
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$a,127.0.0.1:65536"}}}}
  expect: invalid

# Other fields.
- name: an unknown field
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$a", new: 1}}}}
  expect: a
  except: {C: invalid}
- name: a flag as a string
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$a", fixed-endpoints: "no"}}}}
  expect: invalid
- name: an empty path
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$a", cacert: ""}}}}
  expect: invalid
  except: {Go: a}
- name: a missing CA file
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$tls", cacert: "$dir/none"}}}}
  expect: invalid
- name: a key without a certificate
  files:
    contexts.json: {current: x, contexts: {x: {endpoints: "$tls", key: "$dir/login/client.key"}}}
  expect: invalid
- name: a user without a password
  files: {contexts.json: {current: x, contexts: {x: {endpoints: "$a", user: ada}}}}
  expect: invalid
- name: a password keeps its spaces, but no byte order mark or line ends
  files:
    contexts.json: &user
      {current: x, contexts: {x: {endpoints: "$a", user: ada, password-file: "$dir/password"}}}
    password: "\uFEFF a:b c\r\n\n"
  expect: "a as ada: a:b c"
- name: a missing password file
  files: {contexts.json: *user}
  expect: invalid
