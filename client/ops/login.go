package ops

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// DockerLogins returns a Client.Logins that reads this user's Docker configuration, once for each registry. note gets a
// warning for a registry without a login, except for Docker Hub, whose public images most stacks use.
func DockerLogins(note func(string)) func(context.Context, string) (model.Login, error) {
	var mu sync.Mutex
	known := map[string]model.Login{}
	return func(ctx context.Context, host string) (l model.Login, err error) {
		mu.Lock()
		defer mu.Unlock()
		l, ok := known[host]
		if ok {
			return l, nil
		}
		if l, err = dockerLogin(ctx, host); err != nil {
			return l, fmt.Errorf("cannot read the login for %s: %w", host, err)
		}
		known[host] = l
		if l == (model.Login{}) && host != "docker.io" {
			note(fmt.Sprintf("you have no login for %s, so none is stored: `docker login` makes one", host))
		}
		return l, nil
	}
}

func dockerLogin(ctx context.Context, host string) (model.Login, error) {
	dir := os.Getenv("DOCKER_CONFIG")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return model.Login{}, err
		}
		dir = filepath.Join(home, ".docker")
	}
	store, err := credentials.NewStore(filepath.Join(dir, "config.json"), credentials.StoreOptions{})
	if err != nil {
		return model.Login{}, err
	}
	c, err := credentials.Credential(store)(ctx, registry.Reference{Registry: host}.Host())
	if err != nil || c.Password == "" && c.RefreshToken == "" {
		return model.Login{}, err
	}
	return model.Login{
		Registry: host, Username: c.Username, Password: c.Password, IdentityToken: c.RefreshToken,
	}, nil
}

// Login returns the login from Logins for the image of a container, which may be nil. Without one it returns the zero
// value.
func (c Client) Login(ctx context.Context, container *model.Container) (model.Login, error) {
	if c.Logins == nil || container == nil {
		return model.Login{}, nil
	}
	ref, err := model.ParseImage(container.Image)
	if err != nil {
		return model.Login{}, err
	}
	return c.Logins(ctx, ref.Registry)
}

// serviceLogin is Login for a request to the managers.
func (c Client) serviceLogin(ctx context.Context, container *model.Container) (*pb.RegistryLogin, error) {
	l, err := c.Login(ctx, container)
	if err != nil || l == (model.Login{}) {
		return nil, err
	}
	return wire.LoginToProto(l), nil
}

// StoreLogin gives a service the Login for the image of a container, if there is one. It replaces no task.
func (c Client) StoreLogin(ctx context.Context, service string, container *model.Container) error {
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	m, err := c.serviceLogin(ctx, container)
	if err == nil && m != nil {
		_, err = control.SetServiceLogin(ctx, &pb.SetServiceLoginRequest{Service: service, Login: m})
	}
	return err
}

// RemoveLogins deletes the stored logins of a service. It replaces no task.
func (c Client) RemoveLogins(ctx context.Context, service string) error {
	control, err := c.control(ctx)
	if err == nil {
		_, err = control.SetServiceLogin(ctx, &pb.SetServiceLoginRequest{Service: service, Remove: true})
	}
	return err
}
