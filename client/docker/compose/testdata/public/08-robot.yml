# A privileged service, and options that no overlay network has.
services:
  motors:
    image: localhost:5000/motors
    privileged: true
    env_file: app.env
    environment: {UNBUFFERED: 1}
    deploy:
      placement:
        constraints: ["node.hostname == ${BOARD:-pi}"]
networks:
  default:
    driver_opts:
      com.docker.network.driver.overlay.bind_interface: eth0
#> warning: stack.yml:5: services.motors.privileged: ignored: host access needs --allow-privileged
#> warning: stack.yml:14: networks.default.driver_opts.com.docker.network.driver.overlay.bind_interface: ignored: overlay networks have no such option
