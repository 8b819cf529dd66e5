<?php
// Symfony Messenger's Redis transport. Besides the commands that ../queues describes, `work` runs a worker.

require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};
use Symfony\Component\Messenger\EventListener\StopWorkerOnSigtermSignalListener;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker};

class Job
{
    public function __construct(public int $number)
    {
    }
}

['host' => $host, 'port' => $port] = parse_url(getenv('REDIS_URL'));
$options = ['consumer' => 'worker' . getmypid(), 'delete_after_ack' => true];
$transport = new RedisTransport(Connection::fromDsn("redis://$host:$port/messages", $options));

if ($argv[1] === 'produce') {
    while ($line = fgets(STDIN)) {
        // Delayed messages wait in a sorted set, from which the workers move them to the stream.
        $job = new Job((int) $line);
        $transport->send(new Envelope($job, $job->number % 5 ? [] : [new DelayStamp(50)]));
    }
} elseif ($argv[1] === 'work') {
    $record = fn (Job $job) => file_put_contents(getenv('RUNS_FILE'), "$job->number\n", FILE_APPEND);
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Job::class => [$record]]))]);
    $events = new EventDispatcher();
    $events->addSubscriber(new StopWorkerOnSigtermSignalListener());
    pcntl_async_signals(true);
    (new Worker(['redis' => $transport], $bus, $events))->run(['sleep' => 50_000]);
} else {
    $redis = new Redis();
    $redis->connect($host, $port);
    echo $redis->xLen('messages') + $redis->xPending('messages', 'symfony')[0] + $redis->zCard('messages__queue');
}
