// Package artifacts downloads task artifacts in a separate, unprivileged process, because their content is untrusted.
//
// Get re-executes the agent's binary, which calls Main. If the agent is root, that process runs as the user nobody
// without capabilities, in a mount namespace where only the download directory is writable. The process is killed when
// the context is canceled, when the agent exits, or after a timeout.
//
// hashicorp/go-getter supports the same sources in-process, but it turns symlinks in archives into empty files and
// follows existing symlinks. With os.Root, the standard library needs little extra code to handle both correctly.
//
// The package knows nothing about allocations. Package runtime decides what to fetch and moves the result into place.
package artifacts
