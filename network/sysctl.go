package network

import (
	"fmt"
	"os"
)

// enableForwarding turns on IPv4 forwarding.
func enableForwarding() error {
	if err := enableSysctl("ip_forward"); err != nil {
		return fmt.Errorf("enable IP forwarding: %w", err)
	}
	return nil
}

// enableSysctl sets a sysctl below net.ipv4 to 1.
func enableSysctl(setting string) error {
	path := "/proc/sys/net/ipv4/" + setting
	if b, err := os.ReadFile(path); err == nil && len(b) > 0 && b[0] == '1' {
		return nil
	}
	return os.WriteFile(path, []byte("1"), 0)
}
