package demo

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

func (t *tour) stackCertificate(ctx context.Context) error {
	dir := filepath.Join(t.lab.Dir(), "previews")
	defer os.RemoveAll(dir)
	if _, err := t.show(ctx, "n1", "cluster", "admin-cert", "--name", "previews", "--stack", "preview", "-o", dir); err != nil {
		return err
	}
	manager := netip.AddrPortFrom(t.lab.Addr("n1"), managerPort).String()
	_, err := t.show(ctx, "n1", "--host", manager, "--cert-path", dir, "service", "rm", "web")
	t.check(err != nil && strings.Contains(err.Error(), "is only for preview"), "the managers refused to remove web")
	return nil
}
