package state

// ProjectArgs holds the flags with which a Compose project was applied. Paths are relative to its directory.
type ProjectArgs struct {
	Files     []string       `json:",omitempty"` // empty if they were the default files of the directory
	EnvFiles  []string       `json:",omitempty"`
	Profiles  []string       `json:",omitempty"`
	Scale     map[string]int `json:",omitempty"`
	HostPaths string         `json:",omitempty"`
	OneGroup  bool           `json:",omitempty"`
	// InPlace has the paths on the node of the directories that a move from Docker has not copied, by their paths in
	// the Compose files.
	InPlace map[string]string `json:",omitempty"`
}

// InputKind is the role of an Input in its project.
type InputKind string

// Values of InputKind.
const (
	InputCompose  InputKind = "compose"  // a Compose file that overrides the first one
	InputVariable InputKind = "variable" // one that the files refer to, from .env or the shell
	InputEnvFile  InputKind = "env_file" // an env file of a service
	InputSecret   InputKind = "secret"   // the file of a secret, or a mounted env file or private key
	InputFile     InputKind = "file"     // a mounted file or directory that Git does not track
)

// Input is a part of a Compose project that another checkout may lack, or have with other contents.
type Input struct {
	Kind InputKind
	Name string // of a variable, or the path of a file in the project

	Source string `json:",omitempty"` // the file that sets a variable; "" for the shell
	Absent bool   `json:",omitempty"` // the project refers to it, but it had no value
	// Digest is that of a Compose file, or of the encrypted file with the values. For a variable from the shell, it is
	// that of the public default that it replaces. It is never one of plain secrets.
	Digest string `json:",omitempty"`
	// Values is the path of the cluster variable with the contents of an env file or a secret.
	Values string `json:",omitempty"`

	Local   bool `json:",omitempty"` // it is from a file that Git does not track, or from a person's shell
	Ignored bool `json:",omitempty"` // Git ignores that file
	// Holders identifies the checkouts whose last apply had these contents, by hashes of author and directory.
	Holders []string `json:",omitempty"`

	// InSetting is set for a variable that the project inserts into a key other than environment.
	InSetting bool `json:",omitempty"`
}

// ValuePaths returns the paths of the cluster variables that belong to the record. A job need not read them.
func (r Release) ValuePaths() (paths []string) {
	add := func(path string) {
		if path != "" {
			paths = append(paths, path)
		}
	}

	add(r.Variables)
	add(r.Overrides)
	for _, in := range r.Inputs {
		add(in.Values)
	}
	return paths
}
