# A parameterized job. Each dispatch starts a run, which is a child job with its own payload and metadata.
#
#   drover job run dispatch.nomad.hcl
#   echo hello | drover job dispatch --meta lang=en dispatch -

job "dispatch" {
  type = "batch"

  parameterized {
    payload       = "required" # at most 16 KiB; have the task download larger input
    meta_required = ["lang"]
    meta_optional = ["style"]
  }

  meta {
    style = "plain" # the default, which a dispatch can override
  }

  task "greet" {
    driver = "exec"

    dispatch_payload {
      file = "input.txt" # relative to the task's local directory
    }

    config {
      command = "/bin/sh"
      args    = ["-c", "echo \"$NOMAD_META_lang, $NOMAD_META_style: $(cat $NOMAD_TASK_DIR/input.txt)\""]
    }

    resources {
      cpu    = 50
      memory = 32
    }
  }
}
