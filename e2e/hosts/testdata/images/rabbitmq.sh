# Like the command of the image rabbitmq. Its schedulers do not spin, because all hosts share one machine.
export HOME=/var/lib/rabbitmq RABBITMQ_LOGS=- RABBITMQ_LOG_BASE=/tmp LANG=C.UTF-8
export RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS='+S 1 +sbwt none +sbwtdcpu none +sbwtdio none'
exec /usr/lib/rabbitmq/lib/*/sbin/rabbitmq-server
