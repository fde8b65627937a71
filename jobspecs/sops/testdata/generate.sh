#!/usr/bin/env bash
# Writes the encrypted files of the tests with the real sops, and in NAME.plain, what it decrypts them to.
# All secret values contain "sesame".
set -euo pipefail
cd "$(dirname "$0")"
export SOPS_AGE_KEY_FILE=keys.txt SOPS_DISABLE_VERSION_CHECK=1
ours=age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
other=age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl

# encrypt NAME [FLAG...] encrypts standard input.
encrypt() {
  sops --disable-version-check --encrypt --age "$other,$ours" --filename-override "$1" "${@:2}" /dev/stdin >"$1"
}
both() {
  encrypt "$@"
  sops --disable-version-check decrypt "$1" >"$1.plain"
}

dotenv() {
  cat <<'END'
# a sesame comment
GREETING=sesame one
EMPTY=
QUOTED='sesame $2 # x'
LINES="sesame\nthree"
export URL=db://sesame4@db:5432
TAG_unencrypted=1
DERIVED_unencrypted=x${GREETING}
END
}
dotenv | both all.env
dotenv | both mac-only.env --mac-only-encrypted --unencrypted-regex '^TAG'
dotenv | both binary.env.enc

both all.yaml <<'END'
# first sesame comment
text: sesame
empty: ""
nothing: null
types: {int: 7, float: 1.5, bool: true, time: 2020-01-02T03:04:05Z, quoted: "true", old: "yes"}
open_unencrypted: {int: 0x10, float: 1e3, bool: false, date: 2020-01-02, list: [a, b]}
list:
    - sesame1
    - name: sesame2
      # nested sesame comment
      lines: |
        sesame
        sesame
---
second: sesame3
END
both all.json <<<'{"z": "sesame <&>", "a": [1, 2.5, true, null, {"k": ""}], "n_unencrypted": 10, "e": {}}'
printf 'sesame\0\377\n' | both binary.txt
both suffix.yaml --encrypted-suffix _secret <<<'{open: a, inner_secret: {k: sesame}}'

encrypt all.ini <<<$'[a]\nk=sesame'
sops --disable-version-check encrypt --age "$other" --filename-override x.env <<<'A=sesame' >foreign.env
encrypt unset.env <<<'A=pa$sesame'
encrypt profiles.env <<<'COMPOSE_PROFILES=sesame'
encrypt one.env <<<$'A=sesame1\nB=sesame2'
encrypt one-again.env <<<$'# changed\nA=sesame1\nB=sesame2'
encrypt two.env <<<$'A=sesame3\nB=sesame2'

objects() {
  cat <<END
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: $1}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {mode: sesame-mode}
END
}
objects sesame1 | encrypt secret-one.yaml --encrypted-regex '^(data|stringData)$'
objects sesame1 | encrypt secret-whole.yaml
objects sesame2 | encrypt secret-two.yaml --encrypted-regex '^(data|stringData)$'
encrypt pod.yaml --encrypted-regex '^value$' <<'END'
apiVersion: v1
kind: Pod
metadata: {name: p}
spec: {containers: [{name: c, image: "i:1", env: [{name: A, value: sesame}]}]}
END
