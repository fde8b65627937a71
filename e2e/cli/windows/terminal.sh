#!/usr/bin/env bash
# Types into `win exec` in a terminal of 30 rows and 100 columns. The task saves what it sees in its data directory.
set -eu
saved() { until drover alloc fs stat web "alloc/data/$1" >/dev/null 2>&1; do sleep 0.2; done; }
task='cd $NOMAD_ALLOC_DIR/data; stty raw -echo; stty size >size; head -c 4 | od -An -tx1 >keys; exit 7'

# Wine leaves the terminal's signal keys on, so stty turns them off. Wine 8 passes on neither Ctrl-C nor a resize.
{
  saved size
  printf 'a\032é' # with Ctrl-Z
  saved done
} | {
  code=0
  script -qec "stty rows 30 cols 100 -isig; win exec web -- sh -c '$task'" /dev/null >/dev/null || code=$?
  drover exec -i=false web -- sh -c 'cd $NOMAD_ALLOC_DIR/data; cat size keys; touch done' </dev/null
  echo "exit code $code"
}
