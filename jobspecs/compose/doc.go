// Package compose writes a job file from the Compose files of a project, and says what it could not carry over.
//
// It owns what each key of a service becomes. The Compose project's own library reads the files: merging, extends,
// include, profiles and variables are as there. It refuses the network: files are those on this machine.
//
// How a job file comes to be: Input.load reads the project; groups.go finds which services become one group; group.go
// and task.go write them, with one file for each subject: network, ports, volumes, files, checks, placement. What a
// service says and no line of the job file does, leftovers.go reports: a key that is in neither of its tables is a
// note by itself.
package compose
