package deploy

// SettingChange changes one host name or one environment variable of a job, and nothing else. Exactly one of AddHost,
// RemoveHost, SetEnv and RemoveEnv is set.
type SettingChange struct {
	JobModifyIndex uint64 // of the job that the caller has read

	Group      string `json:",omitempty"` // whose host names change
	AddHost    string `json:",omitempty"`
	RemoveHost string `json:",omitempty"`
	Like       string `json:",omitempty"` // the host name whose routes AddHost shares; required if the group has one
	Port       string `json:",omitempty"` // label or number, for the first host name of a group with several ports

	Tasks     []string `json:",omitempty"` // whose environment changes, as GROUP/TASK
	SetEnv    string   `json:",omitempty"`
	RemoveEnv string   `json:",omitempty"`
	Value     string   `json:",omitempty"` // of SetEnv
	Secret    bool     `json:",omitempty"` // Value is stored in the tasks' env files; implied if it replaces a secret

	// EnvFiles has the new path of each task's env file, or "" to remove the file. The server sets it.
	EnvFiles map[string]string `json:",omitempty"`
}

// Change is one changed setting of a job.
type Change struct {
	// Kind is image, env, env-file, secret, host, port, volume, before, count or other.
	Kind    string
	Group   string `json:",omitempty"`
	Task    string `json:",omitempty"`
	Setting string // such as "env MODE"; it starts with the group or task if the job has several
	Old     string `json:",omitempty"` // "" when added, or if the values are secret
	New     string `json:",omitempty"` // "" when removed, or if the values are secret
	Note    string `json:",omitempty"` // such as the Git commits of an image, or the names of changed secrets
}

// Values of Change.Kind.
const (
	KindImage   = "image"
	KindEnv     = "env"
	KindEnvFile = "env-file"
	KindSecret  = "secret"
	KindHost    = "host"
	KindPort    = "port"
	KindVolume  = "volume"
	KindBefore  = "before"
	KindCount   = "count"
	KindOther   = "other"
)
