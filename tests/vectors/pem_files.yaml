# See "PEM files" in README.md.
- {name: a bundle, ca: "{other}\n{ca}\n", expect: served}
- {name: only another CA, ca: "{other}\n", expect: untrusted}
- {name: no final newline, ca: "{other}\n{ca}", expect: served}
- {name: comments in Latin-1, ca: "# é\n{other}\n\n# à\n{ca}\nend\n", encoding: latin-1,
   expect: served}
- {name: CRLF and trailing blanks, ca: "{other}\n{ca}\n", newline: " \t\r\n", expect: served}
- {name: a DOS end-of-file mark, ca: "{ca}\n\x1a", newline: "\r\n", expect: served}
- {name: a request between certificates, ca: "{other}\n{request}\n{ca}\n", expect: served}
- {name: the old label, ca: "{other}\n{ca}\n", label: X509 CERTIFICATE, expect: served}

# Concatenated files
- {name: two byte order marks, ca: "\uFEFF{other}\n\uFEFF{ca}\n", expect: served}
- {name: a marked key after the certificate, client: "\uFEFF{cert}\n\uFEFF{key}\n", expect: served}
- {name: a marked certificate after the key, client: "\uFEFF{key}\n\uFEFF{cert}\n", expect: served}
- {name: three marks and CRLF, ca: "\uFEFF{other}\n\uFEFF{request}\n\uFEFF{ca}", newline: "\r\n",
   expect: served}
- {name: no newline before the key, client: "{cert}{key}\n", expect: refused}
- {name: no newline after the key, client: "{key}{cert}\n", expect: refused}

# Java reads these as 0.10.0 did, so that programs keep working.
- {name: an indented block, ca: "{other}\n  {ca}\n", expect: served, kvctl: untrusted}
- {name: CR alone, ca: "{ca}\n", newline: "\r", expect: served, kvctl: refused}
- {name: no newline after the CA, ca: "{ca}{other}\n", expect: served, kvctl: refused,
   warns: "-----BEGIN"}
- {name: no newline before the CA, ca: "{other}{ca}\n", expect: untrusted, kvctl: refused,
   warns: "-----BEGIN"}
- {name: no newline before a mark, ca: "{other}\uFEFF{ca}\n", expect: untrusted, kvctl: refused,
   warns: "\uFEFF"}
- {name: a marked truncated block, ca: "{ca}\n\uFEFF{truncated}\n", expect: served, kvctl: refused,
   warns: "\uFEFF"}
- {name: a marked certificate that is not the issuer, client: "{cert}\n\uFEFF{other}\n{key}\n",
   expect: served, warns: "\uFEFF"}

# Both take these blocks for text.
- {name: a mark after a blank line, ca: "{other}\n\n\uFEFF{ca}\n",
   expect: untrusted, warns: "\uFEFF"}
- {name: a mark after a skipped block, ca: "{other}\n#{request}\n\uFEFF{ca}\n", expect: untrusted,
   warns: "\uFEFF"}
- {name: a mark before an indented block, ca: "{other}\n\uFEFF {ca}\n", expect: untrusted,
   warns: "\uFEFF"}
- {name: an unneeded certificate after a blank line and a mark,
   client: "{cert}\n\n\uFEFF{other}\n{key}\n", expect: served, warns: "\uFEFF"}
- {name: no newline after a comment, ca: "{other}\n# ours{ca}\n",
   expect: untrusted, warns: "# ours"}
- {name: a block that is commented out, ca: "{ca}\n#{other}\n", expect: served, warns: "#-"}
- {name: a block without its first line, ca: "{other}\n{headless}\n", expect: untrusted,
   warns: "-----END"}
- {name: OpenSSL's trust settings, ca: "{other}\n{ca}\n", label: TRUSTED CERTIFICATE,
   expect: untrusted, warns: "-----BEGIN TRUSTED"}
- {name: an appended block in UTF-16, ca: "{other}\n{wide}",
   expect: untrusted, warns: "-\0-\0-\0-\0-\0B"}

# Unusable files
- {name: UTF-16, ca: "{ca}\n", encoding: utf-16, expect: refused}
- {name: escaped newlines, ca: "{ca}\n", newline: '\n', expect: refused}
- {name: a truncated last block, ca: "{ca}\n{truncated}\n", expect: refused}
- {name: a truncated first block, ca: "{truncated}\n{ca}\n", expect: refused}
- {name: a key instead of the CA, ca: "{key}\n", expect: refused}
- {name: no key, client: "{cert}\n", expect: refused}
