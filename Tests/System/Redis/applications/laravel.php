<?php
// Laravel's Redis queue: `schedule COUNT` adds delayed jobs that are all due, `work` runs a worker until SIGTERM, and
// `size` prints the number of delayed, ready and reserved jobs. Each job appends its number to RUNS_FILE.

foreach (['Bus', 'Events', 'Queue', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

use Illuminate\Container\Container;
use Illuminate\Contracts;
use Illuminate\Queue\{Capsule, InteractsWithQueue, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

class RecordRun implements Contracts\Queue\ShouldQueue
{
    use Illuminate\Bus\Queueable, InteractsWithQueue;

    public function __construct(public int $number)
    {
    }

    public function handle()
    {
        file_put_contents(getenv('RUNS_FILE'), "$this->number\n", FILE_APPEND);
    }
}

class LogExceptions implements Contracts\Debug\ExceptionHandler
{
    public function report(Throwable $e)
    {
        fwrite(STDERR, $e->getMessage() . "\n");
    }

    public function shouldReport(Throwable $e)
    {
        return true;
    }

    public function render($request, Throwable $e)
    {
    }

    public function renderForConsole($output, Throwable $e)
    {
    }
}

['host' => $host, 'port' => $port] = parse_url(getenv('REDIS_URL'));
$app = new Container();
$app->instance(Contracts\Container\Container::class, $app);
$app->instance(Contracts\Bus\Dispatcher::class, new Illuminate\Bus\Dispatcher($app));
$app->instance(Contracts\Events\Dispatcher::class, $events = new Illuminate\Events\Dispatcher($app));
$app->instance('redis', new RedisManager($app, 'phpredis', ['default' => ['host' => $host, 'port' => $port]]));
$capsule = new Capsule\Manager($app);
$capsule->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 90]);
$queue = $capsule->getConnection();

if ($argv[1] === 'schedule') {
    foreach (array_chunk(range(0, $argv[2] - 1), 500) as $numbers) {
        $queue->getConnection()->pipeline(function () use ($queue, $numbers) {
            foreach ($numbers as $number) {
                $queue->later(0, new RecordRun($number));
            }
        });
    }
} elseif ($argv[1] === 'work') {
    $worker = new Worker($capsule->getQueueManager(), $events, new LogExceptions(), fn () => false);
    exit($worker->daemon('default', 'default', new WorkerOptions(sleep: 1)));
} else {
    echo $queue->size();
}
