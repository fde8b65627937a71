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
