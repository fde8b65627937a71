package csiplugin

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"unsafe"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

const (
	blockSize = 4096

	ext4ResizeFS = 0x40086610 // EXT4_IOC_RESIZE_FS
	xfsGrowData  = 0x4010586e // XFS_IOC_FSGROWFSDATA
	shutdown     = 0x8004587d // EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN
	freeze       = 0xc0045877 // FIFREEZE
	thaw         = 0xc0045878 // FITHAW
)

// disk is the backend for images. All nodes share a kernel, so they mount a volume through the same loop device.
// The kernel detaches it after the last unmount.
type disk struct{ *Storage }

func (d disk) image(v *Volume) string { return filepath.Join(d.dir, v.ID+".img") }

func (d disk) resolve(path string) string { return path }

func (d disk) create(v, source *Volume) error {
	f, err := os.Create(d.image(v))
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(v.Bytes); err != nil {
		return err
	}
	if source != nil {
		return d.copy(f, source)
	}
	inRoot, err := filepath.Rel(d.hostRoot, f.Name())
	if err != nil {
		return err
	}
	cmd := exec.Command("/sbin/mkfs.ext4", "-q", "-F", "-b", fmt.Sprint(blockSize), inRoot)
	if v.FSType == "xfs" {
		cmd = exec.Command("/sbin/mkfs.xfs", "-q", "-f", inRoot)
	}
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Chroot: d.hostRoot}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd.Path, err, out)
	}
	return nil
}

// copy writes a consistent image of source to f.
func (d disk) copy(f *os.File, source *Volume) error {
	from, err := os.Open(d.image(source))
	if err != nil {
		return err
	}
	defer from.Close()
	inUse, err := d.withFileSystem(source, func(fd int) error {
		if err := unix.IoctlSetInt(fd, freeze, 0); err != nil {
			return err
		}
		return errors.Join(copySparse(f, from), unix.IoctlSetInt(fd, thaw, 0))
	})
	if inUse || err != nil {
		return err
	}
	return copySparse(f, from)
}

func copySparse(to, from *os.File) error {
	block, zero := make([]byte, mib), make([]byte, mib)
	for offset := int64(0); ; offset += mib {
		data, err := from.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		}
		if err == nil {
			offset = data / mib * mib
			_, err = from.ReadAt(block, offset) // images consist of whole blocks
		}
		if err == nil && !bytes.Equal(block, zero) {
			_, err = to.WriteAt(block, offset)
		}
		if err != nil {
			return err
		}
	}
}

func mountDevice(v *Volume, device *os.File, path string) error {
	options := ""
	if v.FSType == "xfs" {
		options = "nouuid" // clones, and mounts that were fenced, have the same UUID
	}
	if err := unix.Mount(device.Name(), path, v.FSType, 0, options); err != nil {
		return fmt.Errorf("mount %s: %w", device.Name(), err)
	}
	return nil
}

func (d disk) grow(v *Volume) error { return os.Truncate(d.image(v), v.Bytes) }

func (d disk) remove(v *Volume) error { return os.Remove(d.image(v)) }

func (d disk) fence(v *Volume) error {
	_, err := d.withFileSystem(v, func(fd int) error {
		const flushJournal = 1
		return unix.IoctlSetPointerInt(fd, shutdown, flushJournal)
	})
	if err == nil {
		v.Device = ""
	}
	return err
}

// withFileSystem calls f with the root directory of a volume if any node has it mounted.
func (d disk) withFileSystem(v *Volume, f func(fd int) error) (inUse bool, err error) {
	device := d.currentDevice(v)
	if device == nil {
		return false, nil
	}
	defer device.Close()
	dir, err := os.MkdirTemp("/dev/shm", "csi") // a container's own /tmp may not exist
	if err != nil {
		return true, err
	}
	defer os.Remove(dir)
	if err := mountDevice(v, device, dir); err != nil {
		return true, err
	}
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err = errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH)); err != nil {
		return true, err
	}
	defer unix.Close(fd)
	return true, f(fd)
}

// currentDevice opens the volume's loop device. It returns nil if the device no longer serves the volume.
func (d disk) currentDevice(v *Volume) *os.File {
	var st unix.Stat_t
	if v.Device == "" || unix.Stat(d.image(v), &st) != nil {
		return nil
	}
	f, err := os.Open(v.Device)
	if err != nil {
		return nil
	}
	if info, err := unix.IoctlLoopGetStatus64(int(f.Fd())); err != nil || info.Inode != st.Ino ||
		info.Device != st.Dev {
		f.Close()
		return nil
	}
	return f
}

func (d disk) newDevice(v *Volume) (*os.File, error) {
	image, err := os.OpenFile(d.image(v), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer image.Close()
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		v.Device = fmt.Sprint("/dev/loop", n)
		// Without udev or devtmpfs, a new device has no file.
		const loopMajor = 7
		err = unix.Mknod(v.Device, unix.S_IFBLK|0o660, int(unix.Mkdev(loopMajor, uint32(n))))
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
		device, err := os.OpenFile(v.Device, os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()),
			&unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}})
		if err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // otherwise another process took it first
			return nil, err
		}
	}
}

func (d disk) mount(v *Volume, path string) (err error) {
	device := d.currentDevice(v)
	if device == nil {
		if device, err = d.newDevice(v); err != nil {
			return fmt.Errorf("attach a loop device: %w", err)
		}
	}
	defer device.Close()
	return mountDevice(v, device, path)
}

func (d disk) bind(source, target string, readOnly bool) error {
	if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil || !readOnly {
		return err
	}
	return unix.Mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func (d disk) unmount(path string) error {
	if mounted, err := d.mounted(path); !mounted {
		return err
	}
	return unix.Unmount(path, 0)
}

func (d disk) mounted(path string) (bool, error) {
	mounts, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(filepath.Clean(path)))
	return len(mounts) > 0, err
}

func (d disk) growFS(v *Volume) error {
	if v.FSBytes == v.Bytes {
		return nil
	}
	device := d.currentDevice(v)
	if device == nil {
		return fmt.Errorf("volume %s has no device", v.ID)
	}
	defer device.Close()
	if err := unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return err
	}
	_, err := d.withFileSystem(v, func(fd int) error {
		// ext4 reads only the first field.
		size := struct{ blocks, inodePercent uint64 }{uint64(v.Bytes / blockSize), 25}
		request := uintptr(ext4ResizeFS)
		if v.FSType == "xfs" {
			request = xfsGrowData
		}
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(&size)))
		if errno != 0 {
			return fmt.Errorf("resize the file system: %w", errno)
		}
		return nil
	})
	return err
}
