package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestContainersOfStacksRespectOtherUsersOfVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t)
	const db = `services:
  db:
    image: app
    volumes: ["data:/data", "own:/own"]
    deploy: {update_config: {monitor: 1ms}, placement: {constraints: [node.hostname==n1]}}
`
	const plain = db + "volumes: {data: {}, own: {}}"
	t.Run("borrowed", func(t *testing.T) {
		s.project(t, "lender", plain).run(0, deployPlain+"lender; swarmnet stack rm lender")
		s := s.project(t, "guest", db+"volumes: {data: {name: lender_data}, own: {name: custom}}")
		s.run(0, deployPlain+"guest; swarmnet stack rm --volumes guest", "lender_data on n1 stays")
		s.run(0, "swarmnet volume ls -q", "lender_data", "!custom")
	})
	t.Run("removal is no failure", func(t *testing.T) {
		s := s.project(t, "gone", plain)
		s.run(0, deployPlain+"gone")
		s.run(0, "for v in "+s.Dir()+"/n1/data/volumes/gone_*; do cd $v; mkdir $(seq 4000); done") // slow to delete
		s.run(0, "swarmnet stack rm gone")
		s.awaitOutput("n1", "swarmnet volume ls --cluster | grep -c 'in use by gone'", "^0$")
		s.run(0, "swarmnet stack rm --volumes gone")
		s.awaitOutput("n1", "swarmnet volume ls --cluster | grep -c gone_", "^0$")
		s.run(0, "swarmnet events --since 1h --until 0s --filter type=volume", "gone_data", "!missing on")
	})
	t.Run("role", func(t *testing.T) {
		s := s.project(t, "role", plain)
		s.run(0, deployPlain+"role")
		s.sh(lab.Outside, s.laptop("operator")+"! swarmnet stack rm --volumes role 2>&1", "nothing is removed")
		s.run(0, "swarmnet exec role_db.1 true")
	})
	t.Run("scale", func(t *testing.T) {
		s := s.project(t, "scale", plain)
		s.run(0, deployPlain+"scale; swarmnet service scale scale_db=2", "warning", "now share volume scale_data")
		s.run(0, "for n in 3 0 2; do swarmnet service scale -d scale_db=$n; done", "!warning")
	})
	t.Run("idle container", func(t *testing.T) {
		s := s.project(t, "idle", `services:
  db: {image: app, volumes: ["data:/data"]}
  web: {image: app, volumes: ["./files:/files"]}
volumes: {data: {}}
`)
		const plan = deployPlain + "--compose --dry-run idle"
		s.run(0, `mkdir files; swarmnet run -d --name old --network none -l com.docker.compose.project=idle \
			-v idle_data:/data -v $PWD/files:/files --image localhost/app`)
		s.soon("swarmnet volume ls --cluster", "idle_data")
		s.run(0, plan, "old on n1 also writes to volume idle_data", "also writes to /run/idle/files", "-p idle down")
		s.run(0, "swarmnet stop -t 0 old; "+plan, "!also writes")
	})
}
