# Records that kvctl writes. Members report unsigned IDs, and the file has them as signed numbers.
# The large numbers would not survive a conversion to floating point.
- name: IDs with the top bit set
  kvctl: [get key]
  kvctl-sees: &recovered
    {origin: 0xf000000000000001, cluster: 0x8000000000000003, rank: 2, revision: 9000000000000}
  writes:
    contexts.json-recoveries/app: &record
      origin: -1152921504606846975
      cluster: -9223372036854775805
      rank: 2
      revision: 9000000000000
      endpoints: https://$tls
      discovery-srv: ""
    login/recovery.json: *record
  sees: &old {origin: 0xf000000000000001, cluster: 0x8000000000000002, rank: 0, revision: 5}
  expect: replaced
- name: the record of a login directory
  kvctl: [get key --context $dir/login]
  kvctl-sees: *recovered
  writes: {login/recovery.json: *record}
  open: $dir/login
  sees: *old
  expect: replaced
- name: the largest origin without the top bit
  kvctl: [get key]
  kvctl-sees: {<<: *recovered, origin: 0x7fffffffffffffff, cluster: 3}
  sees: {<<: *old, origin: 0x7fffffffffffffff}
  expect: replaced
- name: an origin with only the top bit
  kvctl: [get key]
  kvctl-sees: {<<: *recovered, origin: 0x8000000000000000}
  sees: {<<: *old, origin: 0x8000000000000000}
  expect: replaced
- name: an origin with all bits, in a context without a login
  kvctl: &plain ["context set x --endpoints $a", context use x, get key]
  kvctl-sees: {<<: *recovered, origin: 0xffffffffffffffff}
  sees: {<<: *old, origin: 0xffffffffffffffff}
  expect: replaced
- name: a record of the cluster ID alone refuses nothing
  kvctl: *plain
  kvctl-sees: *old
  writes:
    contexts.json-recoveries/x: {origin: 0, cluster: -9223372036854775806, rank: 0, revision: 0,
                                 endpoints: "", discovery-srv: ""}
  expect: a

# Which clusters a record refuses.
- name: the recovered cluster
  files: &stored {contexts.json-recoveries/app: *record}
  sees: *recovered
  expect: tls as app
- name: an earlier recovery with a higher revision
  files: *stored
  sees: {<<: *old, rank: 1, revision: 9000000000001}
  expect: replaced
- name: a later recovery
  files: *stored
  sees: {<<: *old, rank: 3}
  expect: tls as app
- name: an origin that differs in the lowest bit
  files: *stored
  sees: {<<: *old, origin: 0xf000000000000000}
  expect: tls as app
- name: an origin that differs in the top bit
  files: *stored
  sees: {<<: *old, origin: 0x7000000000000001}
  expect: tls as app
- name: no rank, another cluster ID and a lower revision
  files: *stored
  sees: {<<: *old, rank: null, revision: 8999999999999}
  expect: replaced
- name: no rank, another cluster ID and the recorded revision
  files: *stored
  sees: {<<: *old, rank: null, revision: 9000000000000}
  expect: tls as app
- name: no rank, the recorded cluster ID and a lower revision
  files: *stored
  sees: {<<: *recovered, rank: null, revision: 5}
  expect: tls as app

# When a record applies.
- name: one shared endpoint, spelled differently
  files: {contexts.json-recoveries/app: {<<: *record, endpoints: "$down,$tls/"}}
  sees: *old
  expect: replaced
- name: no shared endpoint
  files: {contexts.json-recoveries/app: {<<: *record, endpoints: "https://$down"}}
  sees: *old
  expect: tls as app
- name: the record of another context
  files: {contexts.json-recoveries/other: *record}
  sees: *old
  expect: tls as app
- name: a login directory ignores the records of stored contexts
  files: *stored
  open: $dir/login
  sees: *old
  expect: tls as app
- name: the context used SRV discovery when the record was written
  files: {contexts.json-recoveries/app: {<<: *record, discovery-srv: example.invalid}}
  sees: *old
  expect: replaced
  except: {C: tls as app}
- name: a byte order mark
  files: *stored
  bom: [contexts.json-recoveries/app]
  sees: *old
  expect: replaced
- name: an unknown field
  files: {contexts.json-recoveries/app: {<<: *record, new: [1]}}
  sees: *old
  expect: replaced

# A damaged file is no record.
- name: an empty file
  files: {contexts.json-recoveries/app: ""}
  sees: *old
  expect: tls as app
- name: a truncated file
  files: {contexts.json-recoveries/app: '{"origin": -1152921504606846975, "rank": 2'}
  sees: *old
  expect: tls as app
- name: not an object
  files: {contexts.json-recoveries/app: [*record]}
  sees: *old
  expect: tls as app
- name: a rank that is no number
  files: {contexts.json-recoveries/app: {<<: *record, rank: high}}
  sees: *old
  expect: tls as app
- name: an unsigned origin
  files: {contexts.json-recoveries/app: {<<: *record, origin: 0xf000000000000001}}
  sees: *old
  expect: tls as app
  except: {Python: replaced}
