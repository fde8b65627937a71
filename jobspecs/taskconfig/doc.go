// Package taskconfig interprets the parts of a task that both the validation of a job and a node must understand:
//
//   - the config block of a container task, which it also checks against the policy of a node. One table of options
//     drives the decoder and generates docs/reference/container-options.md
//   - the config block of an exec task (exec.go)
//   - the built-in environment variables, which nodes set and jobs refer to (env.go)
//   - the nodes that can run an image, by the platforms that a job has recorded for it (platform.go)
//   - the record of the files that were copied into a volume (copy_record.go)
package taskconfig
