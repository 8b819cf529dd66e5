require "sidekiq"
require "sidekiq/api"

class RecordRun
  include Sidekiq::Worker

  def perform(number)
    File.write(ENV.fetch("RUNS_FILE"), "#{number}\n", mode: "a")
  end
end

if $PROGRAM_NAME == __FILE__
  if ARGV.first == "unfinished"
    puts Sidekiq::Queue.new.size + Sidekiq::RetrySet.new.size + Sidekiq::DeadSet.new.size
  else
    $stdin.each_line { |line| RecordRun.perform_async(Integer(line)) }
  end
end
